# shellcheck shell=sh
# outdated-nodes.sh PATTERN [all]: prints the gossip members whose `trust` fingerprint (lib/consul/config/node-config.ts) is missing
# or does not match PATTERN, an extended regular expression. Without `all`, prints only 25, to fit into a message.
#
# A member is a node with a serfHealth check, which the leader keeps for as long as the node is alive or failed. Nodes
# that were registered through the catalog have none. agent/members would miss a node that failed before this server
# was restarted.
#
# The failed agent of a pod is left out. Either its node was deleted, or it loads its current Secret when it returns
# (host/agent-pod/agent-reload.sh). A VM returns with the credentials that it had.
# @include host/shared/json.sh
members=$(api_rows 'health/state/any?filter=CheckID%3D%3DserfHealth' '*' Node Status)
servers=$(api_rows catalog/service/consul '*' Node)

# find_outdated PATTERN: prints each name, followed by a tab and `unsynced` for a live agent that has never synced.
find_outdated() {
  nodes=$(api_rows catalog/nodes '*' Node Meta.trust Meta.agent-revision TaggedAddresses.lan) || return 1

  # The number of columns tells the lists apart. Node names are case-insensitive.
  printf '%s\n' "$servers" "$members" "$nodes" | PATTERN="^($1)\$" awk -F '\t' '
    NF == 1 { is_server[$1] }
    NF == 2 { status[tolower($1)] = $2 }
    NF <= 2 || !(tolower($1) in status) { next }
    { is_alive = status[tolower($1)] == "passing"; is_pod = $3 != "" }
    $2 != "" && $2 ~ ENVIRON["PATTERN"] { next }
    is_alive { print $1 ($4 == "" && !($1 in is_server) ? "\tunsynced" : ""); next }
    !is_pod { print $1 }'
}

# The leader registers a new member at once, and its agent adds the metadata some seconds later. `members` is not read
# again, so nodes that keep joining do not prolong this.
deadline=$(($(date +%s) + 20))
while :; do
  outdated=$(find_outdated "$1")
  case $outdated in *"$(printf '\t')"*) ;; *) break ;; esac
  [ "$(date +%s)" -lt "$deadline" ] || break
  sleep 1
done

printf '%s' "$outdated" | awk -F '\t' -v all="${2:-}" 'all || NR <= 25 { print $1 }'
