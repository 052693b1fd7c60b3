#!/bin/sh
# Stops the services before a removal (dpkg passes "remove", rpm 0), but not before an upgrade.
set -e
case "$1" in remove | 0) ;; *) exit 0 ;; esac

if [ -d /run/systemd/system ]; then
  systemctl stop 'millrace-pipeline@*.service' millrace-pipelines.service || true
  systemctl disable --now millrace.service || true
fi
