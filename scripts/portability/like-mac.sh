#!/bin/sh
# like-mac.sh FOLDER NODE ARGUMENT...
# Runs Node.js without what a Mac lacks. portability.ts starts it in new mount and network namespaces, with an empty folder.
set -eu
work=$1 node=$2
shift 2
here=$(cd "$(dirname "$0")" && pwd)
if [ "$(readlink /proc/self/ns/mnt)" = "$(readlink "/proc/$PPID/ns/mnt")" ]; then
  echo 'this changes mounts, and needs a namespace of its own: run npm run test:portability' >&2
  exit 1
fi
chmod 755 "$work"
mkdir "$work/bin" "$work/dev" "$work/proc"

# Loopback has only 127.0.0.1 and ::1.
ip link set lo up
ip address del 127.0.0.1/8 dev lo
ip address add 127.0.0.1/32 dev lo

# The temporary folder is behind a link, and its path leaves as little room for the name of a Unix socket.
mkdir -m 1777 "$work/private"
export TMPDIR="$work/var-folders-0123456789abcdefghi/"
ln -s private "${TMPDIR%/}"

# The programs of Linux are missing.
ln -s /usr/bin/* "$work/bin"
ln -sf "$node" "$(command -v npm)" "$work/bin"
for name in setsid prlimit flock taskset unshare nsenter setpriv ionice timeout nproc getent ldd ip ss strace systemctl \
  sha256sum md5sum tac free dpkg dpkg-deb apt-get; do
  rm -f "$work/bin/$name"
done

# bin/consul ignores NODE_OPTIONS.
export NODE_OPTIONS="--require=\"$here/darwin.cjs\"" PROCONSUL_NODE="$work/node"
printf '#!/bin/sh\nexec "%s" --require="%s/darwin.cjs" "$@"\n' "$node" "$here" >"$PROCONSUL_NODE"
chmod 755 "$PROCONSUL_NODE"

# There is no /dev/full, /dev/shm or /sys. /proc keeps what Node.js gets from system calls on a Mac.
mount --rbind /dev "$work/dev"
mount --rbind /proc "$work/proc"
for folder in /sys /dev /proc; do mount -t tmpfs -o mode=755 none "$folder"; done
for name in null zero random urandom tty pts ptmx; do ln -s "$work/dev/$name" /dev; done
ln -s "$work/proc/self/fd" /dev/fd
ln -s fd/0 /dev/stdin
ln -s fd/1 /dev/stdout
ln -s fd/2 /dev/stderr
mkdir /proc/self
ln -s "$node" /proc/self/exe
for name in self/stat self/statm stat cpuinfo meminfo; do ln -s "$work/proc/$name" "/proc/$name"; done
for folder in /dev /proc; do mount -o remount,ro,bind none "$folder"; done

PATH=$work/bin exec "$node" "$@"
