# shellcheck shell=sh
# agent-data.sh DIRECTORY OWNER: prepares the agent's data directory on the host. Requires NODE_NAME.
set -eu
# @include host/shared/agent-state.sh

claim_data "$1" "$NODE_NAME"
ensure_node_id "$1" "$NODE_NAME"

# The kubelet creates a hostPath directory as root, and fsGroup does not apply to it.
chown -R "$2" "$1"
