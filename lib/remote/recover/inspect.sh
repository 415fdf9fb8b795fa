# shellcheck shell=sh
# inspect.sh DATA_DIRECTORY ADDRESS...: prints what `recover` needs to know about this server, as lines of `KEY VALUE`
# (cli/commands/recover/report.ts). It changes nothing, and works whether or not Consul is running.
# @include host/shared/json.sh
data_dir=$1
shift
find_json_parser
export API_SECONDS=5

[ -z "${POD_IP:-}" ] || echo "address $POD_IP:8300"
[ ! -e "$data_dir/recover.pending" ] ||
  echo "pending $(grep -Ex '[[:alnum:]_.-]+' "$data_dir/recover.pending" | head -n 1)"
[ ! -e "$data_dir/recover.unchanged" ] || echo "unchanged yes"
[ ! -e "$data_dir/raft/peers.json" ] || echo "peers-file yes"

if [ -d "$data_dir/raft" ]; then
  # A file can disappear while du runs.
  echo "raft-kib $(du -sk "$data_dir/raft" 2>/dev/null | cut -f 1)"
  # The next run replaces the copy that an interrupted run has left.
  copy=$(du -sk "$data_dir/recover.copy" 2>/dev/null | cut -f 1)
  echo "free-kib $(($(df -Pk "$data_dir" | awk 'END { print $4 }') + ${copy:-0}))"
  # Consul's user controls this file, so print nothing but an ID.
  echo "id $(grep -Eix '[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}' "$data_dir/node-id" 2>/dev/null | head -n 1)"
fi

grep -oE '[A-Za-z0-9+/]{22,}={0,2}' "$data_dir/serf/local.keyring" 2>/dev/null | while read -r key; do
  echo "gossip-key $(printf %s "$key" | sha256sum | cut -d ' ' -f 1)"
done

# These two endpoints need neither a leader nor a token.
if leader=$(api_rows status/leader . . 2>/dev/null) && peers=$(api_rows status/peers '*' . 2>/dev/null); then
  echo "leader $leader"
  for peer in $peers; do echo "peer $peer"; done

  # A server that has restarted without a leader may not know the token yet.
  api_rows agent/self Stats.raft last_log_term last_log_index last_snapshot_term last_snapshot_index 2>/dev/null |
    awk -F '\t' '{ print "entry", $1, $2; print "entry", $3, $4 }'
else
  peers=
fi

# Finds servers that are still running, although their platform cannot reach them.
for address in $(printf '%s\n' "$peers" "$@" | sort -u); do
  curl -s --noproxy '*' --max-time 3 -o /dev/null -w '%{time_connect}' "http://$address" </dev/null |
    grep -q '[1-9]' && echo "listening $address" &
done
wait
