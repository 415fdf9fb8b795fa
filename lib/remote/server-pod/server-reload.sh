# shellcheck shell=sh
# server-reload.sh SECRET_DIR LOADED_REVISION LIVE_KEYRING: reloads a server if the kubelet has updated SECRET_DIR, and
# prints the revision that it then has. start-server.sh creates the file LOADED_REVISION just before Consul starts.
# @include host/agent-pod/has-keys.sh
secret_dir=$1 loaded_revision=$2 live_keyring=$3
revision=$(cat "$secret_dir/revision")

if [ -e "$loaded_revision" ] && [ "$(cat "$loaded_revision")" != "$revision" ]; then
  if ! API_SECONDS=30 api_call PUT agent/reload >/dev/null; then
    # A server that started without a leader cannot resolve any token, and may need its new certificate to elect one.
    # The signal reports no result, so the revision is not recorded.
    kill -s HUP 1
    exit 1
  fi

  # The keyring of every live member is changed before the Secret. A reload does not read it.
  if ! has_keys "$secret_dir/gossip.keyring" "$live_keyring"; then
    echo "it has missed a change of the gossip keys, and must be restarted" >&2
    exit 1
  fi
  echo "$revision" >"$loaded_revision"
fi
echo "$revision"
