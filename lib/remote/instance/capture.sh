# shellcheck shell=sh disable=SC2154 # cloud-assistant.ts sets directory and limit, and defines run_command.
# Runs a command under the Cloud Assistant agent, which merges stderr into stdout and truncates the result. Prints the
# command's stdout if it succeeds, and the end of stdout and stderr if it fails. More than `limit` bytes are compressed
# into a file: this prints the file's directory and length on one line, then as much of the file as fits.
find "${directory%/*}" -maxdepth 1 -name 'consul-output.*' -mtime +0 -exec rm -rf {} + 2>/dev/null
mkdir -m 0700 "$directory" || exit 1
trap 'rm -rf "$directory"' EXIT

# Scripts need temporary files, and so do the here-documents of bash. If the system disk is full, they go to memory.
df -k --output=avail,iavail,itotal /tmp /var/tmp 2>&- | awk 'NR>1 && ($1<65536 || $3 && $2<100) {exit 1}' ||
  export TMPDIR=/dev/shm

run_command </dev/null >"$directory/stdout" 2>"$directory/stderr"
status=$?
if [ "$status" -ne 0 ]; then
  tail -c 4000 "$directory/stdout"
  echo
  tail -c 4000 "$directory/stderr"
  # The agent powers off or reboots the instance after these exit codes.
  case $status in 193 | 194) exit 1 ;; *) exit "$status" ;; esac
fi

if [ "$(wc -c <"$directory/stdout")" -le "$limit" ]; then
  cat "$directory/stdout"
  exit
fi

set -e
gzip "$directory/stdout"
base64 <"$directory/stdout.gz" | tr -d '\n' >"$directory/encoded"
length=$(($(wc -c <"$directory/encoded")))
echo "${directory##*/} $length"
head -c "$limit" "$directory/encoded"
[ "$length" -le "$limit" ] || trap - EXIT
