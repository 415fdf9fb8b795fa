# shellcheck shell=sh
# Part of sweep.sh. An agent cannot start without a certificate from the servers, and Consul doubles the delay between
# its requests, up to ten minutes. It would therefore return long after the servers do (docs/contributing/assumptions/consul.md).

# is_unreachable HOST:PORT: the invalid telnet option makes curl disconnect without sending anything, so the server logs
# no error. Only a failed lookup, a refused connection and a timeout count. A curl without telnet finds no outage.
is_unreachable() {
  curl -s --noproxy '*' --connect-timeout 1 --max-time 2 -t invalid=1 "telnet://$1" </dev/null >/dev/null
  case $? in 6 | 7 | 28) ;; *) return 1 ;; esac
}

# is_majority_reachable SERVERS: takes the entries of retry_join, one per line.
is_majority_reachable() {
  needed=$(($(printf '%s\n' "$1" | wc -l) / 2 + 1))
  for server in $1; do
    is_unreachable "${server%:*}:8300" || needed=$((needed - 1))
    [ "$needed" -gt 0 ] || return 0
  done
  return 1
}

# wait_for_servers SERVERS AGENT_ADDRESS COMMAND...: returns once the agent is likely to get its certificate. A trial
# agent runs meanwhile. It logs why it cannot connect, and ends the wait if it starts or exits, so an outdated server
# list or a partial network failure cannot keep the agent down.
wait_for_servers() {
  servers=$1 agent_address=$2 trial_agent=
  shift 2

  # A trap interrupts `wait`, but not a foreground command.
  trap 'kill -KILL $trial_agent 2>/dev/null; exit 143' TERM INT
  is_majority_reachable "$servers" &
  if ! wait $!; then
    echo "consul-agent: most servers are unreachable on port 8300; Consul will restart as soon as they return"
    "$@" &
    trial_agent=$!
    while kill -0 "$trial_agent" 2>/dev/null && is_unreachable "$agent_address"; do
      if is_majority_reachable "$servers"; then break; fi
      sleep 1
    done &
    wait $!
    kill -KILL "$trial_agent" 2>/dev/null
    wait "$trial_agent" 2>/dev/null
  fi
  trap - TERM INT
}
