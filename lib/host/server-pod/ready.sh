#!/bin/sh
# ready.sh ADDRESS: the readiness probe of a server. Succeeds if the server is a Raft peer at its current address and
# has a leader. After a pod restarts with a new address, its peers take up to a minute to recognize it.
# @include host/shared/json.sh
get_status() { curl -sf --noproxy '*' --max-time 2 "$CONSUL_HTTP_ADDR/v1/status/$1"; }

peers=$(get_status peers) && leader=$(get_status leader) || exit 1

# Without a leader, the response is an empty string with status 200.
[ "${leader#*:}" != "$leader" ] && printf '%s' "$peers" | json_rows '*' . | grep -qxF "$1:8300"
