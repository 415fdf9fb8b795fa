# shellcheck shell=sh
# nfs-directory.sh DIRECTORY: creates a server's directory on the shared volume, as Consul's user. It replaces an empty
# one that the kubelet has created as root.
[ ! -w "$1" ] || exit 0
[ ! -e "$1" ] || rmdir "$1"
if ! mkdir "$1"; then
  echo "Consul cannot write to the NFS directory: run chown -R 100:1000 on it" >&2
  exit 1
fi
