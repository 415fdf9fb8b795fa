#!/bin/sh
# agent-ready.sh PEER_URL: the readiness probe of an agent. Fails if DNS queries should go to other agents instead.
# PEER_URL is the HTTP API of any ready agent.
query_leader() { curl -s --noproxy '*' -o /dev/null -w '%{http_code}' --max-time 2 "$1/v1/status/leader"; }

if ! curl -s --noproxy '*' -o /dev/null --max-time 2 "$CONSUL_HTTP_ADDR/"; then
  echo "the agent does not respond"
  exit 1
fi

# A server without a leader is enough, because DNS uses stale reads. Status 429 means that this host's address has used
# up its HTTP connections, which affects neither DNS nor other clients.
case $(query_leader "$CONSUL_HTTP_ADDR") in 200 | 429) exit 0 ;; esac

# If no agent reaches a server, all stay ready. Their immediate SERVFAIL makes CoreDNS serve its last answer, whereas a
# Service without endpoints makes it wait for timeouts. The same applies if cluster DNS cannot resolve PEER_URL.
if [ "$(query_leader "$1")" = 200 ]; then
  echo "the agent cannot reach a Consul server, but other agents can. Check this node's access to ports 8300 and 8301"
  exit 1
fi
