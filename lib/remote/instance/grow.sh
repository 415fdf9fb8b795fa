# shellcheck shell=sh
# grow.sh MOUNTPOINT BYTES: waits until the kernel sees the data disk's new size, then grows its file system.
# A disk that is not mounted grows when it is mounted.
device=$(findmnt -no SOURCE "$1") || exit 0

deadline=$(($(date +%s) + 60))
until [ "$(blockdev --getsize64 "$device")" -ge "$2" ]; do
  if [ "$(date +%s)" -ge "$deadline" ]; then
    echo "consul-disk: $device still has $(blockdev --getsize64 "$device") instead of $2 bytes" >&2
    exit 1
  fi
  sleep 1
done

# Only the last line of a failed command is reported, and resize2fs prints several.
if ! output=$(resize2fs "$device" 2>&1); then
  echo "consul-disk: cannot resize the file system: $(echo "$output" | tr '\n' ' ')" >&2
  exit 1
fi
