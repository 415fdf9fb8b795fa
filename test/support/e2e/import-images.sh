# shellcheck shell=sh
# import-images.sh ROOTFS SHARED: unpacks SHARED/images.tar into SHARED/containerd, the root directory that every node's
# containerd starts with. It hashes each layer twice, which is too slow to repeat on every node. Needs a mount namespace.
set -eu
rootfs=$1 shared=$2

mount --bind "$shared" "$rootfs/mnt"
mount -t proc proc "$rootfs/proc"
for directory in run tmp opt; do mount -t tmpfs tmpfs "$rootfs/$directory"; done

printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n' >"$rootfs/run/containerd.toml"
chroot "$rootfs" containerd --config /run/containerd.toml --root /mnt/containerd --log-level error &
trap 'kill $! && wait $!' EXIT

until [ -S "$rootfs/run/containerd/containerd.sock" ]; do
  kill -0 $!
  sleep 0.1
done
chroot "$rootfs" ctr --namespace k8s.io images import /mnt/images.tar
rm "$shared/images.tar"
