#!/bin/sh
# Even a purge keeps the data, the user that owns it and the password that opens it.
set -e
case "$1" in remove | 0) ;; *) exit 0 ;; esac

if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
fi
if [ -e /var/lib/millrace/log ]; then
  echo "Millrace's data remains in /var/lib/millrace."
fi
