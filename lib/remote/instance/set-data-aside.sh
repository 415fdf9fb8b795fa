# shellcheck shell=sh
# set-data-aside.sh DIRECTORY: moves a stopped server's state from the current directory into a new DIRECTORY in it, and
# prints that if there was any. Renaming needs no free space, and reads nothing that may be damaged.
copy=$1

# The Raft log goes first. If this is cut short, Consul must not find that log without the node ID that wrote it.
for entry in raft *; do
  # Earlier copies, a pod's snapshots, and what belongs to the file system or the watchdog.
  case $entry in replaced-* | recover* | snapshots | lost+found | watchdog-probe) continue ;; esac
  [ -e "$entry" ] || [ -L "$entry" ] || continue

  mkdir -p "$copy"
  mv "./$entry" "$copy/"
done

if [ -d "$copy" ]; then
  sync -f . 2>/dev/null || sync
  echo "$copy"
fi
