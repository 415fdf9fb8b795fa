# shellcheck shell=sh
# consistency.sh DATA_DIRECTORY: compares this server's copy of the data with the leader's. Prints
#   leads yes           if this server is the leader
#   leaderless COUNT    if it sees no leader, with the number of peers in its own Raft configuration
#   differs KIND COUNT  for each kind of object in which the copies differ
#   too-large keys      if the keys are not compared
#   unknown REASON      if the comparison failed
# @include host/shared/json.sh
find_json_parser
export API_SECONDS=5 LC_ALL=C
data_dir=$1
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory" || exit

# Consul builds a response in memory. Its heap counts too, because recent writes are in no snapshot yet.
max_snapshots_kib=65536
max_heap_kib=262144

give_up() {
  echo "unknown $1"
  exit 0
}

read_raft_stat() { api_rows agent/self Stats.raft "$1" 2>/dev/null; }

# fetch FILE PATH: stores the response, and sets `index` to that of its last change.
fetch() {
  status=$(printf 'header = "X-Consul-Token: %s"\n' "$(cat "$CONSUL_HTTP_TOKEN_FILE")" |
    curl -K - -s --noproxy '*' --max-time 10 ${CONSUL_CACERT:+--cacert "$CONSUL_CACERT"} \
      -D headers -o "$1" -w '%{http_code}' \
      "$CONSUL_HTTP_ADDR/v1/$2") || give_up "no response to GET /v1/$2"
  case $status in
    200) ;;
    404) echo '[]' >"$1" ;;
    *) give_up "status $status for GET /v1/$2" ;;
  esac
  index=$(tr -d '\r' <headers | awk 'tolower($1) == "x-consul-index:" { print $2 }')
}

wait_until_applied() {
  deadline=$(($(date +%s) + 5))
  until applied=$(read_raft_stat applied_index) && [ "${applied:-0}" -ge "$1" ]; do
    [ "$(date +%s)" -lt "$deadline" ] || give_up "it has not caught up with the leader"
    sleep 1
  done
}

# compare KIND PATH COLUMN...
# Reads this server, the leader, this server once it has caught up, and the leader again. A version of an object that
# one side has both times existed when the other side was read in between. So neither writes nor lag make a difference.
compare() {
  kind=$1 path=$2
  shift 2

  fetch own-1 "${path}stale"
  fetch leader-1 "${path}consistent"
  if cmp -s own-1 leader-1; then return; fi

  # Raft counts an entry as applied shortly before it is. The blocking query waits for that.
  wait_until_applied "$index"
  fetch own-2 "${path}stale&index=$((index - 1))&wait=2s"
  fetch leader-2 "${path}consistent"

  for file in own-1 own-2 leader-1 leader-2; do
    json_rows '*' "$@" <"$file" >"$file.rows" || give_up "unexpected response to GET /v1/$path"
  done
  awk -F '\t' -v kind="$kind" '
    FILENAME ~ /^own/ { balance[$0]++; next }
    { balance[$0]-- }
    END {
      for (row in balance) if (balance[row] == 2 || balance[row] == -2) { split(row, columns); names[columns[1]] }
      for (name in names) count++
      if (count) print "differs", kind, count
    }' own-?.rows leader-?.rows
}

state=$(read_raft_stat state) || state=
if [ "$state" = Leader ]; then echo "leads yes" && exit 0; fi

leader=$(api_rows status/leader . . 2>/dev/null) || give_up "Consul is not responding"
if [ -z "$leader" ]; then
  echo "leaderless $(api_rows status/peers '*' . | grep -c .)"
  exit 0
fi

size=$(du -sk "$data_dir/raft/snapshots" 2>/dev/null | cut -f 1)
heap=$(api_rows agent/metrics 'Gauges.*' Name Value 2>/dev/null |
  awk '$1 ~ /runtime\.alloc_bytes$/ { printf "%.0f\n", $2 / 1024; exit }')
if [ "${size:-0}" -gt "$max_snapshots_kib" ] || [ "${heap:-0}" -gt "$max_heap_kib" ]; then
  echo "too-large keys"
else
  compare keys 'kv/?recurse&' Key ModifyIndex Value
fi
compare tokens 'acl/tokens?' AccessorID ModifyIndex
compare policies 'acl/policies?' ID ModifyIndex
compare queries 'query?' ID RaftIndex.ModifyIndex
compare service-defaults 'config/service-defaults?' Name ModifyIndex
compare service-intentions 'config/service-intentions?' Name ModifyIndex
