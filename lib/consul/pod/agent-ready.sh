#!/bin/sh
# agent-ready.sh PEER_URL: the readiness probe of an agent. Fails if DNS queries should go to other agents instead.
# PEER_URL is the HTTP API of any ready agent.
reaches_server() { curl -sf -o /dev/null --max-time 2 "$1/v1/status/leader"; }

if ! curl -s -o /dev/null --max-time 2 "$CONSUL_HTTP_ADDR/"; then
  echo "the agent does not respond"
  exit 1
fi

# A server without a leader is enough, because DNS uses stale reads.
if reaches_server "$CONSUL_HTTP_ADDR"; then exit 0; fi

# If no agent reaches a server, all stay ready. Their immediate SERVFAIL makes CoreDNS serve its last answer, whereas a
# Service without endpoints makes it wait for timeouts. The same applies if cluster DNS cannot resolve PEER_URL.
if reaches_server "$1"; then
  echo "the agent cannot reach a Consul server, but other agents can. Check this node's access to ports 8300 and 8301"
  exit 1
fi
