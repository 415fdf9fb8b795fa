# shellcheck shell=sh disable=SC2154 # upload-part.sh sets `upload`.
# apply.sh DIGEST MODE: applies the user data with this DIGEST to this running instance. Takes the last part of the
# upload as upload.sh does, the sender's public key in SENDER, and in KEY the upload's passphrase, encrypted with the
# secret that both keys share. MODE is "restart", "validate", or "reload", which changes nothing if a running Consul
# would have to restart.
# The last line of output is the result: reloaded, restarted, unchanged or "restart needed".
# @include remote/instance/upload-part.sh
# @include remote/instance/exits.sh
digest=$1 mode=$2 user_data=$upload/user-data
state=/var/lib/consul-user-data
trap 'rm -rf "$upload"' EXIT

# decrypt FILE: decrypts stdin with the passphrase in this file of the upload.
decrypt() { base64 -d | openssl enc -d -aes-256-cbc -pbkdf2 -md sha256 -pass "file:$upload/$1"; }

read_upload() {
  printf %s "$SENDER" >"$upload/sender"
  openssl pkeyutl -derive -inkey "$upload/key" -peerkey "$upload/sender" | base64 >"$upload/shared"
  printf %s "$KEY" | decrypt shared >"$upload/passphrase" &&
    cat "$upload"/part-* | decrypt passphrase | gunzip >"$upload/text" &&
    grep -v '^#program ' "$upload/text" >"$user_data"
}

# Earlier versions stay, because a reboot can run earlier user data.
store_programs() {
  store=/var/lib/consul-programs
  sed -n 's/^#program //p' "$upload/text" | while read -r encoded; do
    mkdir -p $store
    printf %s "$encoded" | base64 -d | gunzip >$store/new.$$
    sync $store/new.$$
    mv $store/new.$$ "$store/$(sha256sum <$store/new.$$ | cut -c 1-64)"
  done
}

# ECS promises the new user data only after a restart, which need not include a reboot from inside the instance. If
# cloud-init runs user data that this instance has run before, this unit runs the applied one before Consul starts. It
# is not part of the user data, because the outdated user data would remove it.
keep_for_next_boot() {
  booted=/var/lib/cloud/instance/user-data.txt
  is_outdated="[ ! -s $booted ] || sha256sum <$booted | grep -qxFf $state/superseded"

  mkdir -p "$state"
  cp "$user_data" "$state/applied.new"
  for file in "$booted" "$state/applied"; do
    [ ! -e "$file" ] || sha256sum <"$file"
  done >>"$state/superseded"
  sync "$state/applied.new" "$state/superseded"
  mv -f "$state/applied.new" "$state/applied"

  install -m 0644 /dev/stdin /etc/systemd/system/consul-user-data.service <<END
[Unit]
Description=User data that was applied after the last restart
After=cloud-config.target
Before=consul.service consul-acl.service consul-disk.service consul-watchdog.service
ConditionPathExists=$state/applied
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'if $is_outdated; then sh $state/applied; else rm -r $state; fi'
[Install]
WantedBy=multi-user.target
END
  systemctl enable --quiet consul-user-data.service
  sync -f "$state" || :
}

# Such a unit is active between its exits, and so is one that has recovered. So this waits until Consul exits again, or
# until it has a leader or has run for the minute that read_exits covers.
is_in_restart_loop() {
  for _ in $(seq 60); do
    read_exits
    [ "$crashes" -gt 0 ] || return 1
    systemctl is-active --quiet consul.service || return 0
    if API_SECONDS=2 api_body GET status/leader 2>/dev/null | grep -q :8300; then return 1; fi
    sleep 1
  done
  return 1
}

is_running() { [ -z "$in_loop" ] && systemctl is-active --quiet consul.service; }

# The line that holds the digest is not part of it. The ECS rollout matches on "upload is incomplete" to retry.
if ! read_upload || [ "$(grep -v '^config=' "$user_data" | sha256sum | cut -c 1-16)" != "$digest" ]; then
  echo "apply: the upload is incomplete, as after a reboot; nothing was changed" >&2
  exit 1
fi

left_marker=/opt/consul/left-cluster
if [ -e $left_marker ]; then
  echo "apply: this server has left the cluster. To rejoin, run as root: rm $left_marker && systemctl start consul" >&2
  exit 1
fi

in_loop=
if is_in_restart_loop; then in_loop=yes; fi

# `recover` must be the one to start these servers. With their old Raft data, they could elect a second leader.
if [ "$mode" = reload ] && [ -e /opt/consul/data/recover.pending ] && ! is_running; then
  echo "apply: this server is stopped for a recovery. Finish that with consul-alicloud recover" >&2
  exit 1
fi

store_programs

status=0
if [ -e /etc/systemd/system/consul.service ]; then
  CONSUL_APPLY=$mode CONSUL_LOOP=$in_loop sh "$user_data" </dev/null || status=$?
else
  # No user data has run on this system disk, so do what cloud-init would have done.
  sh "$user_data" </dev/null && echo restarted || status=$?
fi

# converge.sh writes this file once it has installed the new files, even if Consul then fails to start.
if grep -qs "^$digest " /usr/local/lib/consul/wanted; then keep_for_next_boot; fi

# The rollout shows only the last line, and matches on "Consul exits".
if [ "$status" -ne 0 ] && grep -qs "^$digest " /usr/local/lib/consul/wanted; then
  read_exits
  [ "$crashes" -eq 0 ] || echo "apply: Consul exits with the new configuration: $exit_cause" >&2
fi
exit "$status"
