# shellcheck shell=sh
# before-stop.sh ADDRESS: the preStop hook of a server. Waits up to BEFORE_STOP_DEADLINE seconds until the server is
# safe to stop, then transfers leadership so that writes continue.
# A surplus server, whose ordinal is beyond autopilot's min_quorum, leaves the cluster permanently: the Raft
# configuration shrinks and agents switch to other servers at once. Kubernetes stops all surplus servers together, plus
# one for the new revision. This hook makes them stop one at a time, highest ordinal first.
# @include host/shared/json.sh
deadline=$(($(date +%s) + ${BEFORE_STOP_DEADLINE:-60}))
export API_SECONDS=3
self=$1:8300
ordinal=${POD_NAME##*-}

is_past_deadline() { [ "$(date +%s)" -ge "$deadline" ]; }
is_surplus() { [ "${min_quorum:-0}" -gt 0 ] && [ "$1" -ge "$min_quorum" ]; }

# The status is 429 if any server is unhealthy, but the body is still valid.
can_lose_server() {
  api_body GET operator/autopilot/health | json_rows . FailureTolerance 2>/dev/null | grep -q '^[1-9]'
}

has_other_leader() {
  leader=$(api_rows status/leader . .) || return 1
  [ -n "$leader" ] && [ "$leader" != "$self" ]
}

# Prints the ordinals of the surplus Raft peers that must leave before this server stops.
list_peers_to_wait_for() {
  api_rows operator/raft/configuration 'Servers.*' Node | sed -n "s/^${POD_NAME%-*}-\([0-9][0-9]*\)$/\1/p" |
    while read -r other; do
      if is_surplus "$other" && [ "$other" -gt "$ordinal" ]; then echo "$other"; fi
    done
}

find_json_parser

# A server that is not a Raft peer can stop at once.
api_rows status/peers '*' . 2>/dev/null | grep -qxF "$self" || exit 0

min_quorum=$(api_rows operator/autopilot/configuration . MinQuorum) || min_quorum=0
until [ -z "$(list_peers_to_wait_for)" ] || is_past_deadline; do sleep 0.2; done

until is_surplus "$ordinal" || can_lose_server; do
  if is_past_deadline; then
    echo "before-stop: timed out; stopping although another server is unavailable" >&2
    break
  fi
  sleep 1
done

until has_other_leader; do
  if is_past_deadline; then
    echo "before-stop: timed out; stopping although no other server is the leader" >&2
    exit 1
  fi
  # Consul before 1.15 lacks this endpoint. The other servers elect a leader after this one has stopped.
  case $(api_request POST operator/raft/transfer-leader) in *' 404') break ;; esac
  sleep 0.2
done

if is_surplus "$ordinal"; then
  # Consul may exit before it responds.
  API_SECONDS=60 api_body PUT agent/leave >/dev/null 2>&1 || :
fi
