#!/bin/sh
# disk.sh SERIAL MOUNTPOINT: mounts the data disk, which is attached during the instance's first boot. Formats the disk
# only if it holds no data. SERIAL is the disk ID without "d-".
# disk.sh grow MOUNTPOINT: only resizes the file system to fill the disk.
set -eu
# @include host/shared/node-id.sh
# @include host/shared/server-metadata.sh
serial=$1 mountpoint=$2 label=consul-data state_dir=/var/lib/consul-disk

fail() {
  echo "consul-disk: $*" >&2
  exit 1
}

# find_disk SERIAL: device names are not stable (docs/contributing/assumptions/cloud.md).
find_disk() {
  for link in "/dev/disk/by-id/virtio-$1" "/dev/disk/by-id/nvme-Alibaba_Cloud_Elastic_Block_Storage_$1"; do
    [ -b "$link" ] && readlink -f "$link" && return
  done
  # util-linux before 2.33, as in Alibaba Cloud Linux 3, has no PATH column.
  lsblk -dpno NAME,SERIAL 2>/dev/null | awk -v serial="$1" '$2 == serial { print $1; exit }' | grep .
}

# get_metadata PATH: the token reaches curl through stdin to stay out of `ps`.
get_metadata() {
  url=http://100.100.100.200/latest header=X-aliyun-ecs-metadata-token
  token=$(curl --noproxy '*' -fsm 5 -X PUT -H "$header-ttl-seconds: 60" $url/api/token) &&
    echo "$header: $token" | curl --noproxy '*' -fsm 5 -H @- "$url/meta-data/$1"
}

# A serial is usually the disk ID without "d-", but ECS does not promise it. The metadata service knows both.
find_disk_by_id() {
  for entry in $(get_metadata disks/); do
    [ "$(get_metadata "disks/${entry%/}/id")" = "d-$serial" ] && find_disk "${entry%/}" && return
  done
  return 1
}

inspect_disk() {
  python=$(command -v python3 || echo /usr/libexec/platform-python)
  "$python" -I - "$disk" 2>&1 <<'END' | tail -n 1
# @include host/server/inspect_disk.py
END
}

# record_state STATE: the system disk records which data disks were in use. Those are never formatted, whatever they
# contain.
record_state() {
  [ "$(cat "$state_dir/$serial" 2>/dev/null)" != "$1" ] || return 0
  mkdir -p "$state_dir"
  echo "$1" >"$state_dir/$serial"
  sync "$state_dir/$serial"
}

format_if_new() {
  state=$(cat "$state_dir/$serial" 2>/dev/null) || state=new
  content=$(inspect_disk)
  case $content/$state in
    signature:*) fail "$disk is not a Consul data disk (${content#*: }); refusing to format it" ;;
    new/used | remains:*/used) fail "$disk was in use on this instance but has no file system now; refusing to format it" ;;
    # The state "begun" means that the disk was new and formatting was interrupted, for example by a power failure.
    new/* | remains:*/begun) ;;
    remains:*) fail "$disk holds damaged data (${content#*: }); refusing to format it" ;;
    *) fail "cannot inspect $disk ($content); refusing to format it" ;;
  esac

  record_state begun
  # -F: noise can look like a partition table.
  mkfs.ext4 -q -F -E nodiscard -L "$label" "$disk"
  echo "consul-disk: created a file system on $disk, which was empty"
}

# has_label [BLKID_OPTION...]
has_label() { blkid -p -o export "$@" "$disk" | grep -qx "LABEL=$label"; }

grow() {
  output=$(resize2fs "$(findmnt -no SOURCE "$mountpoint")" 2>&1) || fail "cannot resize the file system: $output"
  case $output in
    *"Nothing to do"*) ;;
    *) echo "consul-disk: resized the file system: $(echo "$output" | tail -n 1)" ;;
  esac
}

if [ "$serial" = grow ]; then
  grow
  exit 0
fi

if ! mountpoint -q "$mountpoint"; then
  waited=0
  until disk=$(find_disk "$serial" || find_disk_by_id); do
    [ $((waited % 60)) -ne 5 ] ||
      echo "consul-disk: no disk with serial $serial, waiting: is it attached to this instance?" >&2
    waited=$((waited + 1))
    sleep 1
  done

  # The unwritten parts of the disk can match another signature, so ext4 is probed and mounted by name.
  type=ext4
  if ! has_label -n ext4; then
    if has_label; then type=auto; else format_if_new; fi
  fi

  mkdir -p "$mountpoint"
  mount -t "$type" "$disk" "$mountpoint" || fail "cannot mount $disk: check dmesg"
  record_state used || echo "consul-disk: cannot record in $state_dir that $disk is in use" >&2
fi

(grow) || :
install -d -o consul -g consul -m 0700 "$mountpoint/data"
remove_damaged_node_id "$mountpoint/data"
remove_damaged_server_metadata "$mountpoint/data"
# The user's UID may differ after an image change.
chown -R consul:consul "$mountpoint/data"
