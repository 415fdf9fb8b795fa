# shellcheck shell=sh disable=SC2154 # agent.sh lists the variables.
# Part of agent.sh: carries the services of an agent that we did not install over to ours. agent_plan.py plans it.

name_file=$lib/node-name.$(hostname -s)

is_takeover() { [ -e "$stage/takeover" ]; }

# list_catalog_services NODE: prints the IDs of its services. The token goes through stdin to stay out of `ps`.
list_catalog_services() {
  printf 'header = "X-Consul-Token: %s"\n' "$(json_rows . acl.tokens.agent <"$stage$etc/secrets.json")" |
    curl -K - -sf --noproxy '*' --max-time 5 "http://127.0.0.1:8500/v1/catalog/node/$1?consistent" |
    json_rows 'Services.*' ID 2>/dev/null
}

# Stops the previous agent under its own unit, and copies what was registered through its API.
take_over_data() {
  { read -r old_data && read -r node_id && read -r old_name; } <"$stage/takeover"

  # During a boot, the previous agent has only just started.
  if is_boothook && [ -n "$was_running" ]; then
    CONSUL_READY_SECONDS=30 sh "$stage$lib/agent-ready.sh" 2>/dev/null || :
  fi
  if ! list_catalog_services "$old_name" >"$stage/services-before"; then
    log "cannot list the previous agent's services, so check that they are in the catalog afterwards" >&2
    # It may come from a disk image, whose instances must not share an identity.
    if is_boothook; then node_id=; fi
  fi

  if systemctl cat consul.service >/dev/null 2>&1 && ! is_early_boot; then systemctl stop consul.service; fi

  mkdir -p "$data"
  rm -rf "$data/serf" "$data/node-id"
  # Even another case is another member. The leader would remove the node for as long as it remembers the old one.
  if [ -n "$node_id" ]; then
    printf %s "$node_id" | install -m 0644 /dev/stdin "$data/node-id"
    printf %s "$old_name" | install -D -m 0644 /dev/stdin "$name_file"
  fi
  for name in services checks; do
    if [ -z "$old_data" ] || [ ! -d "$old_data/$name" ]; then continue; fi
    if [ "$(realpath "$old_data")" != "$(realpath "$data")" ]; then
      rm -rf "${data:?}/$name"
      cp -a "$old_data/$name" "$data/"
    fi
    chown -R consul:consul "$data/$name"
  done
  rm -f "$enabled_dir/consul.service"
}

# The agent loads a service even if the servers reject it, as they do if it relied on the old agent's default token.
verify_services() {
  for _ in $(seq 40); do
    list_catalog_services "$(sed -n 's/^NODE_NAME=//p' /run/consul.identity)" >"$stage/services" || :
    missing=$(grep -vxFf "$stage/services" "$stage/services-before" | paste -sd ' ')
    [ -n "$missing" ] || return 0
    sleep 1
  done
  fail "these services did not return to the catalog: $missing. Give each a token that can write it" \
    "(docs/operations/vm-agents.md)"
}
