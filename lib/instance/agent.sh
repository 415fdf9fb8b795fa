# shellcheck shell=sh disable=SC2154 # agent-user-data.ts sets the variables of staged-files.sh, and dns (a file).
# The last part of an agent's user data. Applies the files in $stage at each boot, and whenever root runs the user data.
log() { echo "consul-agent: $*"; }

[ ! -e /etc/consul.management-token ] || fail "this machine is a Consul server; nothing was changed"
validate_config

# With several global DNS servers, systemd-resolved sends any name to any of them, so names outside .consul could fail.
conflicts=$(grep -lsE '^ *DNS=.' /etc/systemd/resolved.conf \
  /run/systemd/resolved.conf.d/* /etc/systemd/resolved.conf.d/* | grep -vxF "$dns") || conflicts=
if [ -n "$conflicts" ] && [ -f "$stage$dns" ]; then
  log "DNS forwarding for .consul is not configured, because $conflicts has DNS= (docs/operations/vm-agents.md)" >&2
  sed -i "\\|^$dns |d" "$stage/list"
fi

install_staged_files "$etc"/* "$dns"
systemctl enable --quiet consul.service
# If root ran this as a script, nothing would rewrite the files after a power loss.
[ -z "$changed" ] || sync -f "$etc"
! has_changed "$dns" || systemctl try-restart --no-block systemd-resolved.service

if ! systemctl is-active --quiet consul.service; then
  # At boot this runs before the network is up, and the unit waits for it.
  systemctl start --no-block consul.service
  log "starting"
elif [ -n "$changed" ]; then
  restart_consul
  log "restarted with${changed}"
else
  log "unchanged"
fi
