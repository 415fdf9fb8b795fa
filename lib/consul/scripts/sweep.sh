# shellcheck shell=sh
# sweep.sh CONSUL agent ARGUMENT...: runs an agent, with a background loop that does two things.
#
# It deregisters dead service instances. An agent syncs a check with the token that registered the service. Once that
# token is revoked, the servers reject the update and a dead instance would stay "passing" (docs/facts/consul.md, "ACLs
# and tokens"). The agent's own token may deregister it. If that was a mistake, anti-entropy registers the instance
# again.
#
# It stops the agent, so that it is restarted, if the servers keep closing its connections. That happens when its
# certificate has expired, or its CA was lost with the servers' disks. Consul then gets a new certificate only at
# startup.
# @include scripts/json.sh

for argument in "$@"; do
  case $argument in
    -node=*) node=${argument#*=} ;;
    -client=*) url=${argument#*=} url="http://${url%% *}:8500" ;;
    -config-dir=*) [ ! -e "${argument#*=}/secrets.json" ] || secrets_file=${argument#*=}/secrets.json ;;
  esac
done

# Sets agent_token. Starts a JSON parser only if the file has changed.
load_agent_token() {
  secrets=$(cat "$secrets_file")
  [ "$secrets" != "$parsed_secrets" ] || return 0
  agent_token=$(printf '%s' "$secrets" | json_rows . acl.tokens.agent) && parsed_secrets=$secrets
}

# request METHOD PATH [BODY]: prints the response, or fails. The token goes through stdin to stay out of `ps`.
request() {
  printf 'header = "X-Consul-Token: %s"\n' "$agent_token" |
    curl -K - -sf --max-time 10 -X "$1" ${3:+--data-binary "$3"} "$url/v1/$2"
}

# Stops Consul after eight closed connections in a row, which takes one to four minutes. Servers that are down or
# unreachable cause different errors.
restart_if_rejected() {
  case $(curl -s --max-time 10 "$url/v1/status/leader") in
    *EOF* | *'broken pipe'* | *'connection reset'*) rejections=$((rejections + 1)) ;;
    *"lead thread didn't get connection"*) ;; # A concurrent call received the actual error.
    *) rejections=0 ;;
  esac
  if [ "$rejections" -ge 8 ]; then
    echo "consul-sweep: the servers close every connection; restarting the agent to get a new certificate"
    kill $$
  fi
}

# label_ids LABEL JSON ROWS COLUMN: prints "LABEL ID" for each row.
label_ids() {
  ids=$(printf '%s' "$2" | json_rows "$3" "$4") || return 1
  printf '%s\n' "$ids" | sed -n "s/^./$1 &/p"
}

# Sets `stale` to the IDs, with JSON escapes, of the instances that are healthy in the catalog but critical or absent on
# this agent.
find_stale_instances() {
  stale=
  load_agent_token

  # A check that has not run yet is critical too, but has no output.
  critical='filter=Status==critical%20and%20ServiceID!=%22%22'
  agent_services=$(request GET agent/services) || return 0
  agent_checks=$(request GET "agent/checks?$critical%20and%20Output!=%22%22") || return 0

  # Skip the catalog if it was in sync less than a minute ago and nothing has changed on this agent.
  polls=$((polls + 1))
  if [ "$agent_services$agent_checks" = "$synced_state" ] && [ "$polls" -lt 12 ]; then return 0; fi

  if ! catalog_node=$(request GET "catalog/node/$node?stale") ||
    ! catalog_checks=$(request GET "health/node/$node?stale&$critical"); then
    restart_if_rejected
    return 0
  fi
  rejections=0

  labeled=$(
    label_ids local "$agent_services" '*' ID &&
      label_ids dead "$agent_checks" '*' ServiceID &&
      label_ids reported "$catalog_checks" '*' ServiceID &&
      label_ids catalog "$catalog_node" 'Services.*' ID
  ) || return 0

  # An agent that cannot resolve its token lists no services, so an empty list proves nothing.
  stale=$(printf '%s\n' "$labeled" | awk '
    { id = substr($0, index($0, " ") + 1) }
    $1 == "local" { has_services = 1 }
    $1 != "catalog" { seen[$1, id]; next }
    (has_services && !(("local", id) in seen)) || (("dead", id) in seen && !(("reported", id) in seen)) { print id }')
  [ -n "$stale" ] || synced_state=$agent_services$agent_checks polls=0
}

# An instance must be stale in two polls, because the catalog lags slightly behind the agent.
sweep() {
  parsed_secrets='' synced_state='' polls=0 rejections=0

  # $$ is the PID of the parent shell, which becomes the agent.
  while kill -0 $$ 2>/dev/null; do
    find_stale_instances
    if [ -n "$stale" ]; then
      previously_stale=$stale
      sleep 2
      find_stale_instances
      printf '%s\n' "$stale" | while IFS= read -r id; do
        if [ -z "$id" ] || ! printf '%s\n' "$previously_stale" | grep -qxF -e "$id"; then continue; fi
        request PUT catalog/deregister "{\"Node\":\"$node\",\"ServiceID\":\"$id\"}" >/dev/null &&
          printf 'consul-sweep: deregistered "%s": it is down, and its token can no longer update the catalog\n' "$id"
      done
    fi
    sleep 5
  done
}

sweep </dev/null &
exec "$@"
