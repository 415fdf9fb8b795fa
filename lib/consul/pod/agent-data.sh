# shellcheck shell=sh
# agent-data.sh DIRECTORY OWNER: prepares the agent's data directory on the host. Requires NODE_NAME.
set -eu

# A node created from another node's disk image inherits that agent's data, and two agents with one node ID would
# overwrite each other in the catalog. Discard such data; the original node still has it. Data without the marker file
# predates it.
data_node=$(cat "$1/belongs-to" 2>/dev/null) || data_node=$NODE_NAME
if [ "$data_node" != "$NODE_NAME" ]; then
  echo "consul-agent: the data directory belongs to $data_node, not $NODE_NAME; resetting the agent's state"
  (cd "$1" && rm -rf node-id serf services checks)
fi
printf %s "$NODE_NAME" >"$1/belongs-to"

# An agent that loses its data generates a new node ID, but the servers reserve the node name for the old ID while they
# consider it alive, so a quick restart would lock the agent out permanently. Derive the ID from the name instead
# (as lib/consul/config.ts does). An existing ID is kept.
[ -s "$1/node-id" ] || printf %s "$NODE_NAME" | sha256sum |
  sed 's/^\(.\{8\}\)\(.\{4\}\)\(.\{4\}\)\(.\{4\}\)\(.\{12\}\).*/\1-\2-\3-\4-\5/' >"$1/node-id"

# The kubelet creates a hostPath directory as root, and fsGroup does not apply to it.
chown -R "$2" "$1"
