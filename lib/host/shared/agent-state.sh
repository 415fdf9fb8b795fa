# shellcheck shell=sh
# Prepares an agent's data directory, in a pod and on an instance. Only a damaged node-id keeps Consul from starting: it
# skips its other files if it cannot parse them, and the keyring is reinstalled at every start (docs/contributing/assumptions/consul.md).
# @include host/shared/node-id.sh

# write_durably FILE CONTENT: after a power loss, the file has either its old or its new content.
write_durably() {
  rm -f "$1.new"
  (umask 022 && printf %s "$2" >"$1.new")
  sync "$1.new"
  mv -f "$1.new" "$1"
}

# claim_data DIRECTORY HOST: a host created from another's disk image inherits that agent's data, and two agents with
# one node ID would overwrite each other in the catalog. Discards such data; the original host still has it. Data with a
# missing or blank marker file is kept.
claim_data() {
  data_host=
  [ ! -e "$1/belongs-to" ] || data_host=$(tr -d '\000' <"$1/belongs-to")
  [ "$data_host" != "$2" ] || return 0

  if [ -n "$data_host" ]; then
    echo "consul-agent: the data in $1 belongs to $data_host, not $2; resetting the agent's state"
    (cd "$1" && rm -rf node-id serf services checks)
  fi
  write_durably "$1/belongs-to" "$2"
}

# ensure_node_id DIRECTORY SEED: keeps a valid node ID, and otherwise derives one (as lib/consul/config/node-config.ts does). The
# servers reserve a node name for its ID while they consider it alive, so a random ID would lock out an agent that lost
# its ID and restarted quickly.
ensure_node_id() {
  remove_damaged_node_id "$1"
  [ ! -e "$1/node-id" ] || return 0

  node_id=$(printf %s "$2" | sha256sum | sed 's/^\(.\{8\}\)\(.\{4\}\)\(.\{4\}\)\(.\{4\}\)\(.\{12\}\).*/\1-\2-\3-\4-\5/')
  write_durably "$1/node-id" "$node_id"
}
