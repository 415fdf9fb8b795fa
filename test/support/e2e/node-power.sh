# shellcheck shell=sh
# node-power.sh CGROUP COMMAND...: runs a node in cgroups of its own, and removes them after the node has stopped.
set -eu
name=$1
shift

if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
  # In cgroup v2, only the root cgroup can have both processes and children with controllers.
  groups=/sys/fs/cgroup/$name
  echo '+cpu +cpuset +memory +pids' >/sys/fs/cgroup/cgroup.subtree_control
else
  groups=$(sed -nE "s|^[1-9][0-9]*:(name=)?([^:]+):(.*)|/sys/fs/cgroup/\\2\\3/$name|p" /proc/self/cgroup)
fi

for group in $groups; do
  mkdir -p "$group"
  # A v1 cpuset accepts no process until it has CPUs and memory nodes.
  case $group in /sys/fs/cgroup/cpuset/*) for file in cpuset.cpus cpuset.mems; do cat "$group/../$file" >"$group/$file"; done ;; esac

  # With the default weight, all pods of a node together get as much CPU as one Consul process of another test.
  if [ -e "$group/cpu.shares" ]; then echo 4096 >"$group/cpu.shares"; fi
  if [ -e "$group/cpu.weight" ]; then echo 400 >"$group/cpu.weight"; fi
done

# The test process, which reads this script's output, may be gone by the time the node stops.
trap '' PIPE
(
  trap - PIPE
  for group in $groups; do echo 0 >"$group/cgroup.procs"; done
  exec "$@"
) || :

for group in $groups; do
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    find "$group" -depth -type d -exec rmdir {} + 2>/dev/null && break
    sleep 0.5
  done
done
