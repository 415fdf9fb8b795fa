# shellcheck shell=sh
# acl.sh DIRECTORY: creates or updates the policies and tokens in DIRECTORY, one per file (see lib/consul/acl/objects.ts).
# If ACL_OWNER is set, also revokes every object that is labeled with this owner and has no file in DIRECTORY.
# CONSUL_HTTP_ADDR may list several addresses; the first that knows a leader is used.
# One failure does not stop the other changes. Everything is retried for ACL_DEADLINE seconds, or until only permanent
# errors remain.
# @include host/shared/json.sh
find_json_parser
directory=$1
addresses=$CONSUL_HTTP_ADDR
owner=${ACL_OWNER:-}
deadline=$(($(date +%s) + ${ACL_DEADLINE:-600}))
tab=$(printf '\t')

# load_objects KIND: sets `path` to the kind's API path, and `objects` to a row for each existing object:
# ID, name (as in its file name), "owned" or "foreign", description, node identities.
load_objects() {
  case $1 in
    policy) path=acl/policy rows=$(api_rows acl/policies '*' ID Name Description) ;;
    token) path=acl/token rows=$(api_rows acl/tokens '*' AccessorID AccessorID Description NodeIdentities) ;;
  esac || return 1

  objects=$(printf '%s\n' "$rows" | awk -F '\t' -v OFS='\t' -v label="[$owner]" '
    { owned = substr($3, length($3) - length(label) + 1) == label }
    NF { print $1, $2, owned ? "owned" : "foreign", $3, $4 }')
}

# is_active_server NODE_IDENTITIES: whether a token belongs to a server that is still in the cluster. If in doubt, it
# does.
is_active_server() {
  [ -n "$1" ] || return 1
  nodes=$(printf '%s' "$1" | json_rows '*' NodeName) || return 0
  [ -n "$nodes" ] || return 1
  peers=$(api_rows operator/raft/configuration 'Servers.*' Node) || return 0
  members=$(api_rows agent/members '*' Status Name) || return 0

  # Status 1 is alive, 2 is leaving.
  printf '%s\n' "$peers" "$(printf '%s\n' "$members" | sed -n "s/^[12]$tab//p")" | grep -qxF -e "$nodes"
}

# revoke KIND ID DESCRIPTION
revoke() {
  api_call DELETE "$path/$2" >/dev/null || return 1
  printf '%s\n' "consul-acl: revoked $1 ${3% \[*} ($2)" >&3
}

# revoke_undeclared KIND
revoke_undeclared() {
  load_objects "$1" || return 1
  printf '%s\n' "$objects" | {
    status=0
    while IFS=$tab read -r id name ownership description identities; do
      [ "$ownership" = owned ] || continue
      if [ -e "$directory/$1.$name.json" ] || is_active_server "$identities"; then continue; fi
      revoke "$1" "$id" "$description" || status=1
    done
    [ "$status" = 0 ]
  }
}

# write_declared KIND: updates the object with the file's name if there is one, and creates it otherwise.
write_declared() {
  load_objects "$1" || return 1
  status=0
  for file in "$directory/$1".*.json; do
    [ -e "$file" ] || continue
    name=${file#"$directory/$1".}
    id=$(printf '%s\n' "$objects" | awk -F '\t' -v name="$name" '$2 ".json" == name && !found++ { print $1 }')
    api_call PUT "$path${id:+/$id}" "$file" >/dev/null || status=1
  done
  return "$status"
}

reconcile() {
  for CONSUL_HTTP_ADDR in $addresses; do api_body GET status/leader | grep -q : && break; done || return 1

  # A legacy cluster may have ACLs disabled at the start of a migration (docs/operations/migration.md).
  case $(api_body GET acl/policies) in
    *'ACL support disabled'*) echo "consul-acl: the cluster has no ACLs yet" && exit 0 ;;
  esac

  failed=
  for kind in ${owner:+token policy}; do revoke_undeclared "$kind" || failed=yes; done
  for kind in policy token; do write_declared "$kind" || failed=yes; done
  [ -z "$failed" ]
}

# Whether Consul rejected an object as invalid, and every other error only follows from that.
# Consul returns 400 only for a request that it cannot decode. Invalid ACL rules get a 500.
has_only_permanent_errors() {
  invalid=': Failed to parse ACL rules|: Invalid | 400$'
  dependent=': No such ACL policy'
  grep -v already "$errors" | grep -qE "$invalid" && ! grep -qvE "$invalid|$dependent" "$errors"
}

# Transient errors include a missing leader, a token that has not reached a follower, and another server running this
# script.
errors=$(mktemp)
trap 'rm -f "$errors"' EXIT
exec 3>&1
until reconcile 2>"$errors"; do
  if has_only_permanent_errors || [ "$(date +%s)" -ge "$deadline" ]; then
    echo "consul-acl: not all policies and tokens are in place:" >&2
    if [ -s "$errors" ]; then cat "$errors" >&2; else echo "no leader yet" >&2; fi
    exit 1
  fi
  sleep 1
done
echo "consul-acl: policies and tokens are in place"
