#!/bin/sh
# identity.sh SERVER_ADDRESS DATA_DIRECTORY: writes the node name and bind address for the agent's command line. A host
# may have several interfaces and bridges, so the address is the source of the route to a server.
set -eu
address=$(ip -4 route get "$1" | sed -n 's/.* src \([0-9.]*\).*/\1/p' | head -n 1)
if [ -z "$address" ]; then
  echo "consul-agent: no route to the Consul server $1. Check: ip route get $1" >&2
  exit 1
fi

umask 022
echo "HOST_IP=$address" >/run/consul.identity
echo "NODE_NAME=$(hostname -s | tr '[:upper:]' '[:lower:]')" >>/run/consul.identity

# An instance created from another's disk image inherits that agent's data, and two agents with one node ID would
# overwrite each other in the catalog. The image also contains /etc/machine-id, so prefer the instance ID. Data without
# the marker file predates it and is kept.
instance=$(cat /var/lib/cloud/data/instance-id 2>/dev/null || cat /etc/machine-id)
data_instance=$(cat "$2/belongs-to" 2>/dev/null) || data_instance=$instance
if [ "$data_instance" != "$instance" ]; then
  echo "consul-agent: the data in $2 belongs to instance $data_instance, not $instance; resetting the agent's state"
  (cd "$2" && rm -rf node-id serf services checks)
fi
printf %s "$instance" >"$2/belongs-to"
