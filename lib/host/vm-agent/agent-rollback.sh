#!/bin/sh
# shellcheck disable=SC2154 # agent-backup.sh sets `state`.
# Brings back the agent that the user data replaced, or was replacing. agent.sh copies this script into each backup.
set -eu
# @include host/vm-agent/agent-backup.sh
# @include host/vm-agent/agent-pending.sh
log() { echo "consul-agent: $*"; }

backup=$(dirname "$0")
if [ ! -e "$backup/paths" ]; then
  log "$backup is not a backup. Run: sh $state/previous-agent/rollback.sh" >&2
  exit 1
fi

# The watchdog holds the lock.
if [ "$backup" = "$pending" ]; then
  restore_and_restart "$backup"
  end_change
  log "rolled back an interrupted update"
  exit
fi

exec 9>/run/consul.lock
flock -w 300 9

list_dependent_units >"$backup/units"
# Otherwise the user data would replace the agent again at the next boot.
read_boothooks | sha256sum >>"$state/superseded"
restore_and_restart "$backup"
log "restored the previous agent"
! systemctl is-failed --quiet consul.service
