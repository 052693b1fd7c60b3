#!/bin/sh
# Stops the service before a removal (dpkg passes "remove", rpm 0), but not before an upgrade.
set -e
case "$1" in remove | 0) ;; *) exit 0 ;; esac

if [ -d /run/systemd/system ]; then
  systemctl disable --now millrace.service || true
fi
