# shellcheck shell=sh
# read-log.sh CONSUL: prints where the Raft log in the current directory ends, as inspect.sh does for a server that
# responds. A throwaway Consul reads a copy, because the format is private. It has a new node ID and so is not a Raft
# peer: it starts no election and contacts no server.
consul=$1
copy=recover.probe.$$
# What a killed run has left.
find . -maxdepth 1 -name 'recover.probe.*' -mmin +10 -exec rm -rf {} +

size=$(du -sk raft 2>/dev/null | cut -f 1)
free=$(df -Pk . | awk 'END { print $4 }')
[ "$free" -gt $((size * 2)) ] || { echo "its data disk has no room for a copy of the log" >&2 && exit 1; }

pid=
clean_up() {
  if [ -n "$pid" ] && kill -s KILL "$pid" 2>/dev/null; then wait "$pid" 2>/dev/null || :; fi
  cd .. && rm -rf "$copy"
}
mkdir "$copy"
cd "$copy" || exit
trap clean_up EXIT
trap 'exit 1' HUP INT TERM

mkdir data
cp -R ../raft data/
rm -f data/raft/peers.json
od -An -N16 -tx1 /dev/urandom | tr -d ' \n' >token

# The RPC and gossip ports cannot be disabled. ACLs keep other local users from the data.
port=$((20000 + $$ % 5000 * 2))
cat >config.json <<CONFIG
{
  "server": true, "node_name": "recover-probe", "data_dir": "data", "bind_addr": "127.0.0.1",
  "disable_update_check": true, "log_level": "error", "addresses": { "http": "unix://http.sock" },
  "ports": { "server": $port, "serf_lan": $((port + 1)), "serf_wan": -1, "dns": -1, "grpc": -1, "grpc_tls": -1 },
  "acl": { "enabled": true, "default_policy": "deny", "tokens": { "agent_recovery": "$(cat token)" } }
}
CONFIG
# Some versions would not find this store, and report an empty log.
if [ -d data/raft/wal ] && [ ! -e data/raft/raft.db ]; then
  echo '{ "raft_logstore": { "backend": "wal" } }' >wal.json
fi
"$consul" agent -config-dir=. </dev/null >log 2>&1 &
pid=$!

deadline=$(($(date +%s) + 60))
until "$consul" info -http-addr=unix://http.sock -token-file=token </dev/null >stats 2>/dev/null; do
  kill -0 "$pid" 2>/dev/null ||
    { echo "Consul cannot load it: $(grep . log | tail -n 1 | cut -c 1-200)" >&2 && exit 1; }
  [ "$(date +%s)" -lt "$deadline" ] || { echo "Consul did not load it within 60 s" >&2 && exit 1; }
  sleep 1
done

awk '{ value[$1] = $3 } END {
  print "entry", value["last_log_term"], value["last_log_index"]
  print "entry", value["last_snapshot_term"], value["last_snapshot_index"]
}' stats
