# shellcheck shell=sh
# Functions that run throwaway Consul servers beside the Raft data in the current directory, whose format is private.
# Each has a new node ID and so is not a Raft peer: it starts no election and contacts no server.
consul=$1
work=$PWD/recover.probe.$$
# The RPC and gossip ports cannot be disabled.
port=$((20000 + $$ % 2500 * 4))
pids=

# What a killed run has left.
find . -maxdepth 1 -name 'recover.probe.*' -mmin +10 -exec rm -rf {} +

clean_up() {
  for each in $pids; do
    if kill -s KILL "$each" 2>/dev/null; then wait "$each" 2>/dev/null || :; fi
  done
  rm -rf "$work"
}
trap clean_up EXIT
trap 'exit 1' HUP INT TERM

# enter_throwaway NAME: creates a server's directory, and changes into it. The caller may then add data/raft.
enter_throwaway() {
  mkdir -p "$work/$1/data"
  cd "$work/$1" || exit
}

# start_throwaway [VARIABLE=VALUE...]: ACLs keep other local users from the data.
start_throwaway() {
  od -An -N16 -tx1 /dev/urandom | tr -d ' \n' >token
  cat >config.json <<CONFIG
{
  "server": true, "node_name": "recover-probe", "data_dir": "data", "bind_addr": "127.0.0.1",
  "disable_update_check": true, "log_level": "error", "addresses": { "http": "unix://http.sock" },
  "ports": { "server": $port, "serf_lan": $((port + 1)), "serf_wan": -1, "dns": -1, "grpc": -1, "grpc_tls": -1 },
  "acl": { "enabled": true, "default_policy": "deny", "tokens": { "agent_recovery": "$(cat token)" } }
}
CONFIG
  port=$((port + 2))
  # Some versions would not find this store, and report an empty log.
  if [ -d data/raft/wal ] && [ ! -e data/raft/raft.db ]; then
    echo '{ "raft_logstore": { "backend": "wal" } }' >wal.json
  fi

  env -i PATH="$PATH" "$@" "$consul" agent -config-dir=. </dev/null >log 2>&1 &
  pid=$!
  # If this script is killed, an orphan must not keep its lock on the Raft data.
  { while kill -0 $$; do sleep 1; done && kill -s KILL "$pid"; } </dev/null >/dev/null 2>&1 &
  pids="$pids $pid $!"
}

# read_stats: stores the statistics of the last server in the file `stats`. Fails until it responds.
read_stats() { "$consul" info -http-addr=unix://http.sock -token-file=token </dev/null >stats 2>/dev/null; }

# print_failure: prints the end of the log, because Consul puts the cause last. If the log is empty, prints why it
# cannot be written.
print_failure() {
  grep . log | tail -n 1 | tail -c 200 | grep . || { head -c 1 /dev/zero >>log; } 2>&1
}

# wait_for_throwaway SECONDS COMMAND...: waits until the command succeeds, while the last server runs.
wait_for_throwaway() {
  seconds=$1 deadline=$(($(date +%s) + $1))
  shift
  until "$@"; do
    kill -0 "$pid" 2>/dev/null || { echo "Consul cannot load it: $(print_failure)" >&2 && exit 1; }
    [ "$(date +%s)" -lt "$deadline" ] || { echo "Consul did not load it within $seconds s" >&2 && exit 1; }
    sleep 1
  done
}
