# shellcheck shell=sh
# Manages the snapshot files on a server, or on the CronJob's volume.
#   files.sh list DIRECTORY            prints the size, key count and path of each snapshot
#   files.sh save DIRECTORY LABEL NAME takes a snapshot, and prints it like `list`
#   files.sh index FILE                prints the Raft index
#   files.sh keep FILE                 links a scheduled snapshot into on-demand/, where the schedule deletes nothing
#   files.sh reserve FILE KIB          creates an empty file, if that much space is available
#   files.sh read FILE NUMBER BYTES    prints one piece of a file in base64
#   files.sh append FILE OFFSET INPUT  appends the base64 text in INPUT/piece, if the file ends at OFFSET
#   files.sh upload FILE INPUT         sends a file to the URL in the curl config INPUT/request
#   files.sh download FILE INPUT       the reverse
#   files.sh remove FILE...
# `read` and `append` carry secrets, so on ECS they must run inside exchange.sh.
# @include snapshots/save.sh
action=$1
shift

# read_metadata FILE FIELD: prints a number from meta.json, which ends the first line of the archive. Its length
# depends on the number of servers, and the users' data after it may have fields of the same name.
read_metadata() {
  gzip -dc <"$1" 2>/dev/null | head -c 65536 | head -n 1 | LC_ALL=C tr -cd ' -~' | sed -n 's/.*"'"$2"'":\([0-9]*\).*/\1/p'
}

# inspect FILE: Consul unpacks the file to TMPDIR, and leaves that copy behind if it fails. A pod's /tmp is small, and
# counts towards the server's memory limit, so there the copy goes to the volume.
inspect() (
  [ -n "${KUBERNETES_SERVICE_HOST:-}" ] || exec consul snapshot inspect "$1"

  export TMPDIR="${1%/*}/.unpacked"
  trap 'rm -f "$TMPDIR"/*' EXIT
  size=$(read_metadata "$1" Size)
  mkdir -p "$TMPDIR" && [ "$(available_kib "$TMPDIR")" -gt $((${size:-0} / 1024)) ] && consul snapshot inspect "$1"
)

# describe FILE: counting keys reads the whole file, so the result is cached, and omitted when time runs out.
describe() {
  cache=${1%/*}/.keys/${1##*/}
  if [ ! -s "$cache" ] && [ "$(date +%s)" -lt "$deadline" ] && report=$(inspect "$1" 2>/dev/null); then
    keys=$(printf '%s\n' "$report" | awk '$1 == "KVS" { keys = $2 } END { print keys + 0 }')
    { mkdir -p "${cache%/*}" && echo "$keys" >"$cache"; } 2>/dev/null || :
  fi
  printf '%s\t%s\t%s\n' "$(($(wc -c <"$1")))" "$(cat "$cache" 2>/dev/null)" "$1"
}

# transfer CURL_ARGUMENT...: the URL is signed, and so is secret. OSS is reached inside the VPC, without a proxy.
transfer() {
  status=$(curl -sS --noproxy '*' --connect-timeout 10 --retry 2 --speed-limit 1000 --speed-time 60 \
    -w '%{http_code}' "$@")
  [ "$status" = 200 ] || fail "OSS responded with status $status"
}

deadline=$(($(date +%s) + 30))
case $action in
  list)
    for cache in "$1"/.keys/*.snap "$1"/on-demand/.keys/*.snap; do
      [ -e "${cache%/.keys/*}/${cache##*/}" ] || rm -f "$cache"
    done
    printf '%s\n' "$1"/*.snap "$1"/on-demand/*.snap | sort -r | while read -r file; do
      [ ! -e "$file" ] || describe "$file"
    done
    ;;
  save)
    file=$1/on-demand/$3
    [ ! -e "$file" ] || fail "$file already exists"
    save_snapshot "$file" "$2"
    # Pipelines take these. Another may be the only way to undo an operation, so only an operator deletes it.
    case $2 in upgrade) keep=5 ;; push.safety) keep=20 ;; *) keep= ;; esac
    [ -z "$keep" ] || printf '%s\n' "${file%/*}"/*."$2".snap | sort -r | tail -n +"$((keep + 1))" | while read -r old; do
      [ "$old" = "$file" ] || rm -f "$old"
    done
    deadline=$(($(date +%s) + 30))
    describe "$file"
    ;;
  index) read_metadata "$1" Index ;;
  keep)
    mkdir -p "${1%/*}/on-demand"
    [ -e "${1%/*}/on-demand/${1##*/}" ] || ln "$1" "${1%/*}/on-demand/"
    ;;
  reserve)
    mkdir -p "${1%/*}"
    available=$(available_kib "${1%/*}")
    [ "$available" -ge "$2" ] || fail "not enough disk space in ${1%/*}: $2 KiB needed, $available KiB available"
    : >"$1"
    ;;
  read)
    [ -r "$1" ] || fail "$1 does not exist any more"
    dd if="$1" bs="$3" skip="$2" count=1 2>/dev/null | base64
    ;;
  append)
    [ "$(wc -c <"$1")" -eq "$2" ] || fail "$1 was changed by another command"
    base64 -d <"$3/piece" >>"$1"
    ;;
  upload) transfer -K "$2/request" -o /dev/null -T "$1" ;;
  download) transfer -K "$2/request" -o "$1" ;;
  remove) rm -rf "$@" ;;
esac
