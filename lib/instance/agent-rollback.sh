#!/bin/sh
# shellcheck disable=SC2154 # agent-backup.sh sets `state`.
# Brings back the agent that the user data replaced. agent.sh copies this script into that agent's backup.
set -eu
# @include instance/agent-backup.sh
backup=$(dirname "$0")
if [ ! -e "$backup/paths" ]; then
  echo "consul-agent: $backup is not a backup. Run: sh $state/previous-agent/rollback.sh" >&2
  exit 1
fi

exec 9>/run/consul.lock
flock -w 300 9

dependents=$(list_dependent_units)
systemctl stop consul.service 2>/dev/null || :
restore_files "$backup"
restart_resolved
# Otherwise the user data would replace the agent again at the next boot.
read_boothooks | sha256sum >>"$state/superseded"

if systemctl cat consul.service >/dev/null 2>&1; then
  printf %s "$dependents" | start_with_dependents
  echo "consul-agent: restored and started the previous agent"
else
  echo "consul-agent: restored the previous agent's files. It had no consul.service, so start it yourself"
fi
