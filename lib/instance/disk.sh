#!/bin/sh
# disk.sh SERIAL MOUNTPOINT: mounts the data disk, which is attached during the instance's first boot. Formats the disk
# only if it is blank. SERIAL is the disk ID without "d-".
# disk.sh grow MOUNTPOINT: only resizes the file system to fill the disk.
set -eu
# @include scripts/node-id.sh
# @include scripts/server-metadata.sh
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
  token=$(curl -fsm 5 -X PUT -H "$header-ttl-seconds: 60" $url/api/token) &&
    echo "$header: $token" | curl -fsm 5 -H @- "$url/meta-data/$1"
}

# A serial is usually the disk ID without "d-", but ECS does not promise it. The metadata service knows both.
find_disk_by_id() {
  for entry in $(get_metadata disks/); do
    [ "$(get_metadata "disks/${entry%/}/id")" = "d-$serial" ] && find_disk "${entry%/}" && return
  done
  return 1
}

# Prints "empty", or why the disk may hold data. A new cloud disk is all zeros, but reading all of it would take
# minutes. This samples 1 MiB on both sides of every 32nd of the disk, and 16 KiB every 8 MiB. That covers partition
# tables; LVM, RAID and LUKS headers; every ext2 to ext4 superblock (a block group is a multiple of 8 MiB); and the
# default XFS superblocks.
scan_disk() {
  python=$(command -v python3 || echo /usr/libexec/platform-python)
  "$python" - "$1" 2>&1 <<'END' | tail -n 1
import sys
mib = 1 << 20
disk = open(sys.argv[1], "rb", 0)
size = disk.seek(0, 2)
samples = [(size * n // 32 - mib, 2 * mib) for n in range(33)] + [(offset, 16384) for offset in range(0, size, 8 * mib)]
for offset, length in samples:
    start, end = max(offset, 0), min(offset + length, size)
    disk.seek(start)
    data = disk.read(end - start)
    if len(data) < end - start: sys.exit("unreadable after byte %d" % start)
    if data.strip(b"\0"): sys.exit("data after byte %d" % start)
print("empty")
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

format_if_blank() {
  state=$(cat "$state_dir/$serial" 2>/dev/null) || state=new
  [ "$state" != used ] || fail "$disk was in use on this instance but has no file system now; refusing to format it"
  # The state "begun" means that the disk was blank and formatting was interrupted, for example by a power failure.
  scan=$(scan_disk "$disk")
  case $scan/$state in
    empty/* | data*/begun) ;;
    *) fail "$disk is not known to be empty ($scan); refusing to format it" ;;
  esac

  record_state begun
  mkfs.ext4 -q -L "$label" "$disk"
  echo "consul-disk: created a file system on $disk, which was empty"
}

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

  # blkid exits with 2 if it finds nothing, but also if it cannot read the disk.
  code=0
  content=$(blkid -p -o export "$disk") || code=$?
  case $code in
    0)
      echo "$content" | grep -qx "LABEL=$label" ||
        fail "$disk is not a Consul data disk ($(echo "$content" | tr '\n' ' ')); refusing to format it"
      ;;
    2) format_if_blank ;;
    *) fail "cannot inspect $disk (blkid exit code $code); refusing to format it" ;;
  esac

  mkdir -p "$mountpoint"
  mount "$disk" "$mountpoint"
  record_state used || echo "consul-disk: cannot record in $state_dir that $disk is in use" >&2
fi

(grow) || :
install -d -o consul -g consul -m 0700 "$mountpoint/data"
remove_damaged_node_id "$mountpoint/data"
remove_damaged_server_metadata "$mountpoint/data"
# The user's UID may differ after an image change.
chown -R consul:consul "$mountpoint/data"
