#!/bin/sh
# shellcheck disable=SC2154 # agent-backup.sh sets `state`.
# agent-boot-guard.sh save|restore: runs before and after cloud-init, if the instance has user data of 0.6.1 or earlier.
# At every boot, that user data installs its own configuration and deletes all other files in /etc/consul.d. This undoes
# it before the agent starts.
set -eu
# @include host/vm-agent/agent-backup.sh
lib=/usr/local/lib/consul

if [ "$1" = restore ]; then
  if [ -e "$state/boot" ] && is_boothook_superseded; then
    restore_files "$state/boot"
    restart_resolved
    echo "consul-agent: restored the configuration that outdated user data had replaced"
  fi
  discard_backup "$state/boot"
# If the last boot was interrupted, its backup is the only complete copy.
elif [ ! -e "$state/boot" ]; then
  {
    find /etc/consul.d/ -maxdepth 1 ! -type d
    printf '%s\n' "$lib/install.sh" "$lib/identity.sh" "$lib/mirror" \
      /etc/systemd/system/consul.service /etc/systemd/resolved.conf.d/consul.conf
  } | save_files "$state/boot.new"
  finish_backup "$state/boot"
fi
