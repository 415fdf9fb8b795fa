# shellcheck shell=sh
# node-boot.sh HOME ROOTFS SHARED HOSTNAME ADDRESS NODE: the first process of a node, in new namespaces. Mounts the node's disks,
# then runs containerd, kube-proxy and the kubelet. HOME survives a power failure. SHARED is mounted at /cluster.
set -eu
home=$1 rootfs=$2 shared=$3 name=$4 address=$5 node=$6
root=$home/root

cd "$home"
mkdir -p upper work root var-lib
if [ ! -e var-lib/containerd ]; then
  # The images' files never change, so the nodes can share them. Only the databases must be copies.
  cp -al "$shared/containerd" var-lib
  (cd "$shared" && find containerd -name '*.db' -exec cp --parents --remove-destination {} "$home/var-lib" ';')
fi
mount -t overlay overlay -o "lowerdir=$rootfs,upperdir=upper,workdir=work" root
mkdir -p root/cluster root/old
# containerd's own overlays cannot be stored on an overlay.
mount --bind var-lib root/var/lib
mount --bind -o ro "$shared" root/cluster
mount -t tmpfs tmpfs root/run
mount -t proc proc root/proc
mount -t sysfs -o ro sysfs root/sys
ln -sf null root/dev/kmsg

# These sysctls belong to the host. The kubelet insists on certain values, so it gets plain files.
for group in kernel vm fs; do mount --bind -o ro "$root/proc/sys/$group" "$root/proc/sys/$group"; done
for sysctl in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_maxkeys \
  kernel/keys/root_maxbytes; do
  echo 0 >"${sysctl##*/}"
  mount --bind "${sysctl##*/}" "$root/proc/sys/$sysctl"
done

if grep -q '^[1-9]' /proc/self/cgroup; then
  mount -t tmpfs tmpfs root/sys/fs/cgroup
  sed -nE 's/^[1-9][0-9]*:([^:]+):.*/\1/p' /proc/self/cgroup | while read -r controllers; do
    directory=$root/sys/fs/cgroup/${controllers#name=}
    mkdir "$directory"
    case $controllers in name=*) controllers=none,$controllers ;; esac
    mount -t cgroup -o "$controllers" cgroup "$directory"
  done
else
  mount -t cgroup2 cgroup2 root/sys/fs/cgroup
  mkdir root/sys/fs/cgroup/init
  echo 0 >root/sys/fs/cgroup/init/cgroup.procs
  echo '+cpu +cpuset +memory +pids' >root/sys/fs/cgroup/cgroup.subtree_control
fi

# The network has no DNS server, so nothing can be pulled from a registry.
rm -f root/etc/resolv.conf
: >root/etc/resolv.conf
echo "127.0.0.1 localhost" >root/etc/hosts
echo "$name" | md5sum | cut -c1-32 >root/etc/machine-id

cd root
pivot_root . old
cd /
export PATH=/usr/sbin:/usr/bin:/cluster/bin
hash -r
umount -l /old
mount --make-rshared /

echo 1 >/proc/sys/net/ipv4/ip_forward
iptables -t nat -A POSTROUTING -s "$POD_CIDR" ! -d "$POD_CIDR" -j MASQUERADE
hostname "$name"

containerd --config "/cluster/$name/containerd.toml" >>/var/log/containerd.log 2>&1 &
until ctr version >/dev/null 2>&1; do sleep 0.2; done

kube-proxy --kubeconfig /cluster/kubeconfig --hostname-override "$node" --oom-score-adj 0 --conntrack-max-per-core 0 \
  >>/var/log/kube-proxy.log 2>&1 &
kubelet --kubeconfig /cluster/kubeconfig --config /cluster/kubelet.json --hostname-override "$node" --node-ip "$address" \
  --node-labels "topology.kubernetes.io/zone=zone-of-$name" >>/var/log/kubelet.log 2>&1 &
exec tini -- sleep infinity
