# shellcheck shell=sh disable=SC2154 # agent-backup.sh sets `state`.
# The rollback of a change that is in progress. Part of agent.sh and agent-rollback.sh.
pending=$state/pending
watchdog=/etc/systemd/system/consul-rollback.service

# No trap runs after SIGKILL or a power loss. This unit then rolls back as soon as the lock is free, or at the next
# boot. Left to the next update, the rollback would restore a configuration that may be weeks old.
start_watchdog() {
  install -m 0644 /dev/stdin "$watchdog" <<END
[Unit]
Description=Roll back an interrupted update
After=cloud-config.target consul-restore-config.service
[Service]
SyslogIdentifier=consul-agent
ExecStart=/usr/bin/flock /run/consul.lock sh -c '[ ! -e $pending ] || sh $pending/rollback.sh'
[Install]
WantedBy=multi-user.target
END
  systemctl enable --quiet --now --no-block "${watchdog##*/}"
  sync -f "$watchdog"
}

end_change() {
  discard_backup "$pending"
  [ -e "$watchdog" ] || return 0
  systemctl disable --quiet "${watchdog##*/}"
  rm -f "$watchdog"
  systemctl daemon-reload
}

# restore_and_restart BACKUP
restore_and_restart() {
  systemctl stop consul.service 2>/dev/null || :
  restore_files "$1"
  restart_resolved
  [ ! -e "$1/units" ] || start_with_dependents <"$1/units" ||
    log "the previous agent does not start as consul.service: see journalctl -u consul, or start it yourself" >&2
}
