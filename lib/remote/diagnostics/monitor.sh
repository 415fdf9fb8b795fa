# shellcheck shell=sh
# monitor.sh LEVEL SECONDS STATUS_FILE: prints the HTTP response that streams a node's log, with its headers, for SECONDS
# or until standard input ends. Nothing else tells a command in a pod that `kubectl exec` has gone.
# STATUS_FILE has the token that works only on this agent (host/agent-pod/agent-reload.sh), and needs no server. If the
# argument is empty, the token is in CONSUL_HTTP_TOKEN_FILE.
# @include host/shared/json.sh
if [ -n "$3" ]; then
  token=$(json_rows . acl.tokens.agent_recovery <"$3")
else
  token=$(cat "$CONSUL_HTTP_TOKEN_FILE")
fi

curl -K - -sS --include --no-buffer --noproxy '*' --max-time "$2" "$CONSUL_HTTP_ADDR/v1/agent/monitor?loglevel=$1" <<END_OF_CONFIG &
header = "X-Consul-Token: $token"
END_OF_CONFIG
stream=$!

# A background job's own standard input is /dev/null.
exec 3<&0
{ read -r _ <&3 || kill "$stream"; } >/dev/null 2>&1 &
watcher=$!

code=0
wait "$stream" || code=$?

# PID 1 of a pod is Consul, which does not reap orphans.
{ kill "$watcher" && wait "$watcher"; } 2>/dev/null || :

# 28 is curl's timeout.
[ "$code" = 28 ] || exit "$code"
