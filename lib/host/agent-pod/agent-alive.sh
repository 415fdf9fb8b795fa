#!/bin/sh
# agent-alive.sh: the liveness probe of an agent. Needs no server and no token. Any HTTP status will do, because other
# processes on the host can use up the connections of its address (429).
# @include host/agent-pod/gossip-socket.sh
curl -sS --noproxy '*' -o /dev/null --max-time 4 "$CONSUL_HTTP_ADDR/" || exit 1

if ! has_gossip_socket; then
  echo "the agent has left gossip. If its log reports a name conflict after a restart too, two hosts have one node name"
  exit 1
fi
