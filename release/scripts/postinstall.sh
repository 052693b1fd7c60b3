#!/bin/sh
# Runs after an installation or upgrade. It does not start the service, because a node that
# has started on its own can no longer join a cluster.
set -e
case "$1" in abort-*) exit 0 ;; esac

getent group millrace >/dev/null || groupadd --system millrace
getent passwd millrace >/dev/null ||
  useradd --system --gid millrace --home-dir /var/lib/millrace --shell /usr/sbin/nologin --comment Millrace millrace
[ -e /var/lib/millrace ] || install -d -o millrace -g millrace -m 0700 /var/lib/millrace

# An existing log already has its users, and a new password would match none of them.
password=/etc/millrace/admin.password
if [ ! -s $password ] && [ ! -e /var/lib/millrace/log ]; then
  install -o millrace -g millrace -m 0600 /dev/null $password
  head -c 24 /dev/urandom | base64 >$password
  echo "Try a pipeline:  millrace run /usr/share/millrace/pipeline.example.yaml"
  echo "Start a node:    systemctl enable --now millrace"
  echo "Its user is admin, and the password is in $password."
fi

if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
  systemctl try-restart millrace.service || true
fi
