# shellcheck shell=sh
# Rotates the gossip keys of a running cluster, and verifies each phase on every member. Keys never appear in the
# arguments of a process.
#   keyring.sh use DIRECTORY      installs the keys in DIRECTORY/keyring, a JSON array, then makes the first one primary
#   keyring.sh only SHA256[,...]  waits until the key with the first digest is primary everywhere, then removes unlisted
#                                 keys
# @include host/shared/json.sh
find_json_parser

# Fail early if this server is unresponsive or has no leader: it may be partitioned from the others.
leader_deadline=$(($(date +%s) + ${KEYRING_PATIENCE:-30}))
export API_SECONDS=15
error="Consul does not answer"
until leader=$(api_body GET status/leader 2>/dev/null) && [ "${leader#*:}" != "$leader" ]; do
  [ -z "$leader" ] || error="this server sees no leader"
  [ "$(date +%s)" -lt "$leader_deadline" ] || { echo "keyring: $error" >&2 && exit 1; }
  sleep 1
done

# Each keyring request queries all members over gossip, which takes 13 s with 1,000 members (docs/contributing/assumptions/consul.md).
API_SECONDS=60
deadline=$(($(date +%s) + ${KEYRING_DEADLINE:-300}))
body=$(mktemp)
trap 'rm -f "$body"' EXIT

# Sets `members` to the size of the LAN pool, and `keys` and `primary` to lists of KEY:MEMBER_COUNT, separated by
# spaces. Fails unless every member responded: a partial response lists no keys, so a key would appear to be removed.
load_keyring() {
  pools=$(api_rows operator/keyring '*' WAN @json 2>&1) || {
    error=$pools
    return 1
  }
  pool=$(printf '%s\n' "$pools" | grep '^false' | tail -n 1 | cut -f 2)
  members=$(printf '%s' "$pool" | json_rows . NumNodes) && keys=$(list_keys Keys) && primary=$(list_keys PrimaryKeys)
}

list_keys() {
  counts=$(printf '%s' "$pool" | json_rows "$1.*" @key .) || return 1
  printf '%s' "$counts" | tr '\t\n' ': '
}

digest() { printf '%s' "$1" | sha256sum | cut -d ' ' -f 1; }

# change_key METHOD: the response is only kept for the error message. The caller verifies the result by listing the
# keys.
change_key() {
  printf '{"Key":"%s"}' "$key" >"$body"
  error=$(api_body "$1" operator/keyring "$body" 2>&1) || :
}

# ensure CONDITION METHOD ACTION: repeats the request for $key until CONDITION holds, since members may join or leave
# meanwhile. With GET it only waits.
ensure() {
  until load_keyring && "$1"; do
    if [ "$(date +%s)" -ge "$deadline" ]; then
      echo "keyring: timed out waiting for all ${members:+$members }members to $3. ${error:-}" >&2
      exit 1
    fi
    [ "$2" = GET ] || change_key "$2"
    load_keyring && "$1" && return
    sleep 1
  done
}

is_installed() { case " $keys " in *" $key:$members "*) ;; *) return 1 ;; esac }
is_primary() { [ "$primary" = "$key:$members" ]; }
is_removed() { case " $keys " in *" $key:"*) return 1 ;; esac }
has_primary_digest() { key=${primary%%:*} && is_primary && [ "$(digest "$key")" = "$primary_digest" ]; }

case $1 in
  use)
    desired_keys=$(json_rows '*' . <"$2/keyring")
    for key in $desired_keys; do ensure is_installed POST "install the key"; done

    key=$(printf '%s\n' "$desired_keys" | sed -n 1p)
    ensure is_primary PUT "use the primary key"
    echo "keyring: all $members members use the primary key"
    ;;
  only)
    primary_digest=${2%%,*}
    ensure has_primary_digest GET "use the primary key"

    for entry in $keys; do
      key=${entry%:*}
      case ",$2," in *",$(digest "$key"),"*) continue ;; esac
      ensure is_removed DELETE "remove an old key"
      echo "keyring: removed an old key from all $members members"
    done
    ;;
esac
