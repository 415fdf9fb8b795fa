# shellcheck shell=sh
# catch-up.sh close CONFIG_FILE | wait: keeps agents away from a server that has just started. Until it has
# applied its Raft log, it would answer them with old data, empty lists and "ACL not found"
# (docs/contributing/assumptions/consul.md). A refused agent uses another server, or reports an error.
#
# Raft shares the port, so servers are admitted. systemd deletes the table however `wait` ends (units.ts).
# @include host/shared/json.sh
table="ip consul_catch_up"
limit_seconds=${CATCH_UP_SECONDS:-180}
export API_SECONDS=5

# Each of these small responses carries the index of the last change to its tables.
indexed_paths='kv/-,catalog/services,health/state/warning,acl/token/self,acl/policies,acl/roles,query,config/mesh'

log() { echo "consul-catch-up: $*"; }

# Sets `now`, which is not affected by changes of the system time.
read_clock() { IFS=. read -r now _ </proc/uptime; }

find_addresses() { grep -oE '[0-9]+(\.[0-9]+){3}' | sort -u; }

close_port() {
  servers=$(json_rows 'retry_join.*' . <"$1" | find_addresses | paste -sd ,)
  nft -f - <<END
table $table {
  set servers { type ipv4_addr; elements = { $servers }; }
  chain input {
    type filter hook input priority -1;
    tcp dport 8300 ip saddr != @servers reject with tcp reset
  }
}
END
}

# Admits the servers that Raft or gossip knows, because the configuration may be older. Sets `peers`.
admit_servers() {
  peers=$(api_call GET status/peers | find_addresses)
  members=$(api_rows agent/members '*' Tags.role Addr | grep ^consul) || members=
  for address in $(echo "$peers $members" | find_addresses); do
    nft "add element $table servers { $address }"
  done
}

# Whether too few Raft peers are running to elect a leader. The invalid telnet option makes curl disconnect at once.
is_majority_down() {
  balance=0
  for peer in $peers; do
    curl -s --noproxy '*' -m 1 -t invalid=1 "telnet://$peer:8300" </dev/null && code=0 || code=$?
    case $code in 7 | 28) balance=$((balance - 1)) ;; *) balance=$((balance + 1)) ;; esac
  done
  [ -n "$peers" ] && [ "$balance" -le 0 ]
}

# read_indexes consistent|stale: prints the index of each of indexed_paths on one line, or fails.
read_indexes() {
  printf 'header = "X-Consul-Token: %s"\n' "$(cat "$CONSUL_HTTP_TOKEN_FILE")" |
    curl -K - -s --noproxy '*' -m "$API_SECONDS" --fail-early -D - -o /dev/null \
      "$CONSUL_HTTP_ADDR/v1/{$indexed_paths}?$1" |
    awk -v paths="$indexed_paths" '
      /^HTTP/ { is_valid = $2 == 200 || $2 == 404 }
      /^X-Consul-Index:/ && is_valid { printf "%.0f ", $2; count++ }
      END { exit count != split(paths, unused, ",") }'
}

# A leader answers a consistent read only after it has applied its own log. Its indexes are read once, because a
# follower never reaches those of a busy leader.
has_caught_up() {
  if [ -z "$leader_indexes" ]; then
    curl -sf --noproxy '*' -m "$API_SECONDS" -o /dev/null "$CONSUL_HTTP_ADDR/v1/catalog/services?consistent" || return 1
    if api_request GET 'acl/token/self?consistent' | grep -q ' 403$'; then
      log "admitting agents without a check, because the leader rejects this server's management token"
      exit 0
    fi
    indexes=$(read_indexes consistent) || return 1
    leader_indexes=$indexes
  fi

  # Before its first contact with the leader, a server forwards even stale reads.
  api_rows agent/self Stats.raft last_contact | grep -qvx never || return 1

  indexes=$(read_indexes stale) || return 1
  echo "$indexes $leader_indexes" | awk '{ for (i = 1; i <= NF / 2; i++) if ($i < $(i + NF / 2)) exit 1 }'
}

wait_until_caught_up() {
  leader_indexes=
  read_clock
  since=$now

  until has_caught_up 2>/dev/null; do
    admit_servers 2>/dev/null
    read_clock
    # The log is applied only after an election, however long the other servers stay away.
    if [ -z "$leader_indexes" ] && is_majority_down; then since=$now; fi

    if [ $((now - since)) -ge "$limit_seconds" ]; then
      log "admitting agents, although this server has not caught up after $limit_seconds s. See journalctl -u consul"
      return
    fi
    sleep 0.3
  done
  log "this server has caught up; admitting agents"
}

case $1 in
  close) close_port "$2" || log "cannot keep agents from reading outdated data. Check that nftables is installed" ;;
  wait) if nft "list table $table" >/dev/null 2>&1; then wait_until_caught_up; fi ;;
esac
