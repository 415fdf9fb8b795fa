# The end of the user data: brings the machine to what stands in $stage, at each boot, and with CONSUL_APPLY (apply.sh) while
# it runs. Variables from above: those of staged.sh, config and start (digests), units, lib and acl (directories),
# left_marker (a path) and legacy_servers (a count).
say() { echo "consul-converge: $*"; }

if [ -n "${CONSUL_APPLY:-}" ] && [ -e "$left_marker" ]; then
  fail "this server has left the cluster. To rejoin, run as root: rm $left_marker && systemctl start consul"
fi
validate

# consul.service notes at its start what it starts with.
runs=$(cat /run/consul.runs 2>/dev/null) || runs=
must_restart() { [ "${runs#* }" != "$start" ] || ! systemctl is-active --quiet consul.service; }
# As after a first boot whose mirror was wrong: there is nothing that could go down.
absent=
if [ ! -x "$consul" ] && ! systemctl is-active --quiet consul.service; then absent=yes; fi
if [ "${CONSUL_APPLY:-}" = reload ] && [ -z "$absent" ] && must_restart; then
  echo "restart needed"
  exit 0
fi

put_in_place "$etc"/* "$acl"/* "$lib"/*.* /etc/systemd/system/consul-snapshot.*
echo "$config $start" >"$lib/wanted"
chmod 0644 "$lib/wanted"
systemctl enable --quiet $units

if [ -z "${CONSUL_APPLY:-}" ]; then
  [ "$(stat -fc %T /sys/fs/cgroup)" = cgroup2fs ] ||
    say "control groups v1: systemd leaves out IPAddressDeny, and Consul reaches the metadata service (docs/security.md)"
  # Units wait for the disk and the network; this runs before either.
  systemctl start --no-block $units
  exit 0
fi

if [ -n "$absent" ]; then
  # The unit installs Consul from the mirror that is named now, and waits for the other servers.
  systemctl restart --no-block consul.service
  echo restarted
  exit 0
fi

CONSUL_HTTP_ADDR=http://127.0.0.1:8500 CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token API_SECONDS=30

# During a migration, the cluster rejects this stack's management token until a new server has been the leader.
token_is_pending() {
  [ "$legacy_servers" -gt 0 ] && api GET acl/token/self 2>/dev/null | grep -q 'ACL not found'
}

reload() {
  if token_is_pending; then
    systemctl reload consul.service || fail "consul.service does not reload: $(last_words)"
    return
  fi

  # Prefer the API: SIGHUP returns before Consul has read anything, and reports no errors.
  answer=$(request PUT agent/reload 2>&1) || fail "Consul does not answer: $answer"
  case $answer in *' 200') ;; *) fail "Consul refuses to reload: $answer" ;; esac
}

if must_restart; then
  restart
  result=restarted
elif [ "$runs" != "$config $start" ]; then
  reload
  cp "$lib/wanted" /run/consul.runs
  result=reloaded
else
  result=unchanged
fi

# A reload is good where there is no leader, too: new certificates may be what brings one back.
works() {
  [ "$(cat /run/consul.runs 2>/dev/null)" = "$config $start" ] || return 1
  [ "$result" != restarted ] || api GET status/leader 2>/dev/null | grep -q :8300
}
deadline=$(($(date +%s) + 60))
until works; do
  [ "$(date +%s)" -lt "$deadline" ] || fail "Consul runs but has found no leader for a minute: $(last_words)"
  sleep 0.2
done
# Noted once they are in place, so that a change that ended before that is made up for.
policies=$(cat "$acl"/* "$lib/acl.sh" | sha256sum)
if token_is_pending; then
  # The unit retries until the token is accepted.
  systemctl restart --no-block consul-acl.service
elif [ "$(cat /run/consul.acl 2>/dev/null)" != "$policies" ]; then
  timeout 90 systemctl restart consul-acl.service || fail "policies and tokens are not in place: journalctl -u consul-acl"
  echo "$policies" >/run/consul.acl
fi
for unit in $units; do
  case $unit in *.timer) ;; *) continue ;; esac
  if touches "/etc/systemd/system/$unit" || ! systemctl is-active --quiet "$unit"; then systemctl restart "$unit"; fi
done
echo "$result"
