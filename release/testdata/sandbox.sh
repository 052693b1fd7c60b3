# Usage: unshare ... bash sandbox.sh EMPTY-DIR RELEASE-DIR [SCRIPT...]
#
# Runs the scripts on a throwaway copy of this system: an overlay of / whose changes stay in
# memory, with only a loopback network. The release is in /tmp/dist.
set -euo pipefail
scratch=$1 dist=$2
script=$(cat /dev/null "${@:3}")

mount -t tmpfs scratch "$scratch"
cd "$scratch"
mkdir changes work root
mount -t overlay -o lowerdir=/,upperdir=changes,workdir=work root root
cd root
for dir in dev run tmp; do mount -t tmpfs $dir $dir; done
for node in null zero full random urandom tty; do
  touch dev/$node
  mount --bind /dev/$node dev/$node
done
mount -t proc proc proc
mount -t sysfs -o ro sys sys
mount --bind -o ro /sys/fs/cgroup sys/fs/cgroup # podman looks up its version
mkdir dev/shm tmp/dist tmp/host
cp "$dist"/* tmp/dist
pivot_root . tmp/host
umount --lazy /tmp/host
ip link set lo up
cd /tmp

# prints TEXT COMMAND...: the command succeeds and prints TEXT.
prints() { "${@:2}" >output 2>&1 && grep -qF -- "$1" output || { cat output; false; }; }
# fails TEXT COMMAND...: the command fails and prints TEXT.
fails() { ! "${@:2}" >output 2>&1 && grep -qF -- "$1" output || { cat output; false; }; }
# await PID FILE TEXT: the process writes TEXT to FILE before it ends.
await() {
  local -
  set +x
  until grep -qsF "$3" "$2"; do
    kill -0 "$1" || { cat "$2"; false; }
    sleep 0.1
  done
}

eval "set -x; $script"
