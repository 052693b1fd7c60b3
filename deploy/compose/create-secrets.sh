#!/bin/sh
# Creates what is missing in ./secrets, and changes nothing that exists. It needs millrace on the PATH.
set -eu
cd "$(dirname "$0")"

# Compose mounts a file with the owner and mode that it has here, and the containers run as another
# user. So everybody can read the files, and the directory keeps this machine's other users out.
mkdir -p secrets
chmod 700 secrets
cd secrets

for name in node-secret admin-password workers-password console-token; do
  [ -s "$name" ] || head -c 30 /dev/urandom | base64 >"$name"
  chmod 644 "$name"
done

# certificate DIR [FLAG...] creates a CA and a server's certificate, valid for a year, and discards the CA's key.
certificate() {
  [ -s "$1/server.key" ] || millrace cert init --dir "$@" >/dev/null
  rm -f "$1/ca.key" "$1"/client*
  chmod 644 "$1"/*
}
certificate nodes --host node1,node2,node3
certificate worker --host worker

# The containers must also be able to read these, whatever the umask was when they were unpacked.
chmod -R a+rX ../pipelines ../profiles
