#!/bin/sh
# agent-ready.sh [PID]: waits until the local agent knows a leader, for at most CONSUL_READY_SECONDS. Fails at once if
# the process with this PID exits.
set -eu
seconds=${CONSUL_READY_SECONDS:-90}

# The clock can be stepped during a boot.
read_uptime() { cut -d . -f 1 /proc/uptime; }

deadline=$(($(read_uptime) + seconds))
until curl -sf --noproxy '*' --max-time 2 http://127.0.0.1:8500/v1/status/leader | grep -q :; do
  [ $# = 0 ] || [ -d "/proc/$1" ] || exit 1
  if [ "$(read_uptime)" -ge "$deadline" ]; then
    echo "consul-agent: the agent has no leader after $seconds seconds: see journalctl -u consul" >&2
    exit 1
  fi
  sleep 0.5
done
