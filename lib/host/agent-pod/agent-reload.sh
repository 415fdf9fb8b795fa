# shellcheck shell=sh
# agent-reload.sh CONFIG_DIR SECRET_DIR STATE_DIR LIVE_KEYRING COMMAND...: replaces itself with COMMAND, an agent that
# loads all three directories, and reloads it whenever the kubelet updates SECRET_DIR. Requires HOST_IP and
# CONSUL_HTTP_ADDR. See docs/contributing/assumptions/consul.md, "Reloading an agent".
#
# STATE_DIR outlives the container, and keeps the last valid settings.
# @include host/agent-pod/has-keys.sh
config_dir=$1 secret_dir=$2 state_dir=$3 live_keyring=$4
shift 4

# The agent's own token may not reload it. This one works only on this agent, and needs no server.
recovery_token=$(cat /proc/sys/kernel/random/uuid)

log() { echo "consul-reload: $*"; }

# put PATH [BODY]: the token goes through stdin to stay out of `ps`.
put() {
  printf 'header = "X-Consul-Token: %s"\n' "$recovery_token" |
    curl -K - -sf --noproxy '*' -o /dev/null --max-time 30 -X PUT -d "${2:-}" "$CONSUL_HTTP_ADDR/v1/agent/$1"
}

# write_state NAME: replaces a file in STATE_DIR with stdin.
write_state() { (umask 077 && cat >"$state_dir/new") && mv -f "$state_dir/new" "$state_dir/$1"; }

# A new pod has no settings to fall back on, so Consul itself rejects invalid ones.
are_settings_valid() {
  if [ ! -e "$state_dir/settings.json" ] || cmp -s "$secret_dir/settings" "$state_dir/settings.json"; then return 0; fi

  mkdir -p "$state_dir/candidate"
  cat "$secret_dir/settings" >"$state_dir/candidate/settings.json"
  # Without this, validation fails on a host with several private addresses.
  printf '{"bind_addr":"%s"}' "$HOST_IP" >"$state_dir/candidate/address.json"
  consul validate -quiet "$config_dir" "$secret_dir" "$state_dir/candidate"
}

# Prepares STATE_DIR for the files that are in SECRET_DIR now. The node's metadata reports the result to `pulumi up`.
stage_revision() {
  read -r revision <"$secret_dir/revision"
  keyring=$(cat "$secret_dir/gossip.keyring")

  if are_settings_valid; then
    write_state settings.json <"$secret_dir/settings" || return 1
    result=$revision
  else
    log "rejected the new settings, and kept the previous ones"
    result=rejected-$revision
  fi

  printf '{"acl":{"tokens":{"agent_recovery":"%s"}},"node_meta":{"agent-revision":"%s"}}' "$recovery_token" "$result" |
    write_state status.json
}

# The servers change the keyring of every live member before SECRET_DIR changes. A reload does not read the keyring.
has_missed_keys() {
  [ "$(cat "$secret_dir/gossip.keyring")" != "$keyring" ] && ! has_keys "$secret_dir/gossip.keyring" "$live_keyring"
}

# An agent that is waiting for its certificate has no open port, and cannot reload.
is_starting() {
  curl -s --noproxy '*' -o /dev/null --max-time 5 "$CONSUL_HTTP_ADDR/"
  [ $? = 7 ]
}

restart_agent() {
  log "restarting the agent, because $1"
  kill $$
}

reload_agent() {
  # Unlike the signal, the request returns only after the reload. It fails at the connection limit, for example.
  put reload || kill -HUP $$
  log "requested a reload for revision $revision"

  # New metadata would reach the catalog only with the next full sync, in minutes. Changing a token starts one now.
  # Both values mean the anonymous token.
  put token/default '{"Token":"anonymous"}'
  put token/default '{"Token":""}'
}

watch_revision() {
  # $$ is the PID of the parent shell, which becomes the agent.
  while sleep 2 && kill -0 $$ 2>/dev/null; do
    read -r latest <"$secret_dir/revision"
    [ "$latest" != "$revision" ] || continue

    if has_missed_keys; then
      restart_agent "it has missed a change of the gossip keys"
    elif is_starting; then
      restart_agent "its files changed before it had started"
    elif stage_revision; then
      reload_agent
    else
      # The disk may be full. Try again.
      revision=
    fi
  done
}

stage_revision || exit 1
watch_revision </dev/null &
exec "$@"
