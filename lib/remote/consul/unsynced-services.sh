# shellcheck shell=sh
# unsynced-services.sh SERVER [agents]: finds service instances that are registered with a node and have no critical
# check, but are missing from the catalog. Inspects this server, and with `agents` every live agent too. Prints, with
# JSON escapes:
#   unsynced NODE ID   for up to 25 such instances
#   unchecked COUNT    the number of agents that could not be inspected
# Requests to agents are not encrypted, so they carry no token.
# @include host/shared/json.sh
find_json_parser
server=$1
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
deadline=$(($(date +%s) + 20))
batch_size=20

# get_from_node ADDRESS PATH: ADDRESS is empty for this server.
get_from_node() {
  if [ -z "$1" ]; then
    api_call GET "$2"
  else
    curl -sf --noproxy '*' --connect-timeout 1 --max-time 5 "http://$1:8500/v1/$2"
  fi
}

# list_unsynced NODE ADDRESS: prints the IDs of the instances.
list_unsynced() {
  services=$(get_from_node "$2" agent/services) || return 1
  checks=$(get_from_node "$2" 'agent/checks?filter=Status==critical') || return 1

  registered=$(printf '%s' "$services" | json_rows '*' ID) || return 1
  critical=$(printf '%s' "$checks" | json_rows '*' ServiceID) || return 1
  in_catalog=$(api_rows "catalog/node/$1" 'Services.*' ID) || return 1
  printf '%s\n' "$registered" | grep -vxF -e '' -e consul-members -e "$critical" -e "$in_catalog" || :
}

# inspect_node NODE ADDRESS
inspect_node() {
  first=$(list_unsynced "$1" "$2") || return 1
  [ -n "$first" ] || return 0

  # An agent that has just started syncs after a few seconds.
  sleep 5
  second=$(list_unsynced "$1" "$2") || return 1
  printf '%s\n' "$second" | grep -xF -e "$first" | sed "s/^/unsynced $1 /"
}

count_checked() { find "$directory" -name 'checked-*' | wc -l; }

# Status 1 is alive, and 2 is leaving, at which an agent that has rejoined can stay.
# An agent chooses its own name, so only a plain one goes into a URL.
inspect_agents() {
  members=$(api_rows agent/members '*' Tags.role Status Name Addr)
  printf '%s\n' "$members" | awk -F '\t' '$1 == "node" && $2 ~ /^[12]$/ { print $4, $3 }' >"$directory/agents"

  started=0
  while read -r address node; do
    case $node in *[!A-Za-z0-9._-]*) continue ;; esac
    started=$((started + 1))
    { inspect_node "$node" "$address" >"$directory/found-$started" && : >"$directory/checked-$started"; } &
    [ $((started % batch_size)) = 0 ] || continue

    # If no agent has responded so far, a firewall is in the way.
    wait
    if [ "$(count_checked)" -eq 0 ] || [ "$(date +%s)" -ge "$deadline" ]; then break; fi
  done <"$directory/agents"
  wait

  echo "unchecked $(($(wc -l <"$directory/agents") - $(count_checked)))"
}

inspect_node "$server" '' >"$directory/found-0"
[ "${2:-}" != agents ] || inspect_agents
awk 'NR <= 25' "$directory"/found-*
