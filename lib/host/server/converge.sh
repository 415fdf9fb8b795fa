# shellcheck shell=sh disable=SC2154 # lib/instance/user-data.ts sets the variables listed below.
# The last part of a server's user data. Applies the files in $stage at each boot, and on a running instance if
# CONSUL_APPLY is set (apply.sh). Uses the variables of staged-files.sh, config and start (digests), units and programs
# (lists), lib and acl (directories), and legacy_servers (a count).
log() { echo "consul-converge: $*"; }
is_active() { systemctl is-active --quiet "$1"; }
recent_logs() { journalctl -u consul.service -n 3 -o cat | tr '\n' ' '; }

# The unit passes the address. Without one, validation fails on an instance that has several. This file is not installed.
echo '{"bind_addr": "127.0.0.1"}' >"$stage$etc/address.json"
# An invalid configuration must not replace the current one. Before the first start, Consul is not installed yet.
[ ! -x "$consul" ] || error=$("$consul" validate "$stage$etc" 2>&1) ||
  fail "the new Consul configuration is invalid and was not applied: $(printf %s "$error" | tail -n 3 | tr '\n' ' ')"
if [ "${CONSUL_APPLY:-}" = validate ]; then
  echo unchanged
  exit 0
fi

# consul.service records the digests that it starts with.
running_digests=$(cat /run/consul.runs 2>/dev/null) || running_digests=
needs_restart() { [ "${running_digests#* }" != "$start" ] || ! is_active consul.service; }

# shellcheck disable=SC2034 # Used by api.sh.
CONSUL_HTTP_ADDR=http://127.0.0.1:8500 CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token API_SECONDS=30
has_leader() { api_body GET status/leader 2>/dev/null | grep -q :8300; }

# If Consul is not running, a restart interrupts nothing. apply.sh reports a restart loop, which may have ended since.
is_down=
is_active consul.service || is_down=yes
[ -z "${CONSUL_LOOP:-}" ] || has_leader || is_down=yes
if [ "${CONSUL_APPLY:-}" = reload ] && [ -z "$is_down" ] && needs_restart; then
  echo "restart needed"
  exit 0
fi

# Each program is PATH:DIGEST (programs.ts). Until apply.sh has stored that version, the installed one stays.
checksums=
for program in $programs; do
  path=${program%:*} source=/var/lib/consul-programs/${program#*:}
  [ -s "$source" ] || source=$path
  [ ! -s "$source" ] || put "$path" 0755 root <"$source"
  checksums="$checksums${program#*:}  $path\n"
done
[ -z "$checksums" ] || printf %b "$checksums" | put "$lib/programs.sha256" 0644 root

install_staged_files "$etc"/* "$acl"/* "$lib"/*.* /etc/systemd/system/consul-snapshot.* /etc/systemd/system/consul-alerts.*
# systemd keeps listing a failed unit after its file is removed, and `status` would report it.
for unit in consul-snapshot.service consul-alerts.service; do
  [ -e "/etc/systemd/system/$unit" ] || systemctl reset-failed "$unit" 2>/dev/null || :
done
echo "$config $start" >"$lib/wanted"
chmod 0644 "$lib/wanted"
# shellcheck disable=SC2086 # Each unit is one argument.
systemctl enable --quiet $units
# A power failure would leave new files empty. At a first boot, those include cloud-init's own, and cloud-init would
# then never run the user data again.
sync -f "$lib" || :

if [ -z "${CONSUL_APPLY:-}" ]; then
  [ "$(stat -fc %T /sys/fs/cgroup)" = cgroup2fs ] ||
    log "cgroup v1: systemd ignores IPAddressDeny, so Consul can reach the metadata service"
  # This runs before the disk and the network are available, and the units wait for them.
  # shellcheck disable=SC2086 # Each unit is one argument.
  systemctl start --no-block $units
  exit 0
fi

if has_changed "$lib/watchdog.sh" || has_changed /etc/systemd/system/consul-watchdog.service ||
  ! is_active consul-watchdog.service; then
  systemctl restart --no-block consul-watchdog.service
fi

start_timers() {
  for unit in $units; do
    case $unit in *.timer) ;; *) continue ;; esac
    if has_changed "/etc/systemd/system/$unit" || ! is_active "$unit"; then
      systemctl restart --no-block "$unit"
    fi
  done
}

if [ -n "$is_down" ]; then
  # The units install Consul, and wait for the watchdog and for the other servers, which may be down too.
  systemctl reset-failed consul-disk.service 2>/dev/null || :
  systemctl restart --no-block consul.service consul-acl.service
  rm -f /run/consul.acl
  start_timers
  echo restarted
  exit 0
fi

# During a migration, the cluster rejects this stack's management token until a new server has been the leader.
token_is_pending() {
  [ "$legacy_servers" -gt 0 ] && api_body GET acl/token/self 2>/dev/null | grep -q 'ACL not found'
}

reload_consul() {
  if token_is_pending; then
    systemctl reload consul.service || fail "consul.service failed to reload: $(recent_logs)"
    return
  fi

  # Prefer the API: SIGHUP returns before Consul has read anything, and reports no errors.
  # The ECS rollout matches on "Consul does not answer" to suggest a reboot.
  response=$(api_request PUT agent/reload 2>&1) || fail "Consul does not answer: $response"
  case $response in *' 200') ;; *) fail "Consul failed to reload: $response" ;; esac
}

if needs_restart; then
  systemctl restart consul.service || fail "consul.service failed to start: $(recent_logs)"
  result=restarted
elif [ "$running_digests" != "$config $start" ] || has_changed "$etc/"; then
  reload_consul
  cp "$lib/wanted" /run/consul.runs
  result=reloaded
else
  result=unchanged
fi

# A reload does not require a leader: the new certificates may be what allows an election.
is_applied() {
  [ "$(cat /run/consul.runs 2>/dev/null)" = "$config $start" ] || return 1
  [ "$result" != restarted ] || has_leader
}
deadline=$(($(date +%s) + 60)) polls_while_down=0
until is_applied; do
  # This allows one exit, after which systemd waits for 5 s. apply.sh adds Consul's error.
  is_active consul.service || polls_while_down=$((polls_while_down + 1))
  [ "$polls_while_down" -lt 40 ] || fail "Consul exits with the new configuration"
  [ "$(date +%s)" -lt "$deadline" ] || fail "Consul is running but has no leader after 60 seconds: $(recent_logs)"
  sleep 0.2
done

# The digest is recorded only after the ACLs are applied, so that an interrupted run is repeated.
acl_digest=$(cat "$acl"/* "$lib/acl.sh" | sha256sum)
if token_is_pending; then
  # The unit retries until the token is accepted.
  systemctl restart --no-block consul-acl.service
elif [ "$(cat /run/consul.acl 2>/dev/null)" != "$acl_digest" ]; then
  timeout 90 systemctl restart consul-acl.service ||
    fail "cannot apply ACL policies and tokens: see journalctl -u consul-acl"
  echo "$acl_digest" >/run/consul.acl
fi

start_timers
echo "$result"
