#!/bin/sh
# identity.sh SERVER_ADDRESS DATA_DIRECTORY: writes the node name and bind address for the agent's command line. A host
# may have several interfaces and bridges, so the address is the source of the route to a server.
set -eu
# @include host/shared/agent-state.sh

address=$(ip -4 route get "$1" | sed -n 's/.* src \([0-9.]*\).*/\1/p' | head -n 1)
if [ -z "$address" ]; then
  echo "consul-agent: no route to the Consul server $1. Check: ip route get $1" >&2
  exit 1
fi

# A takeover has stored the previous agent's name. Another host name means that this is a copy of the disk.
name=$(cat "${0%/*}/node-name.$(hostname -s)" 2>/dev/null || hostname -s | tr '[:upper:]' '[:lower:]')
umask 022
echo "HOST_IP=$address" >/run/consul.identity
echo "NODE_NAME=$name" >>/run/consul.identity

# A disk image also contains /etc/machine-id, so prefer the instance ID.
instance=$(cat /var/lib/cloud/data/instance-id 2>/dev/null || cat /etc/machine-id)
claim_data "$2" "$instance"
ensure_node_id "$2" "$instance/$name"
