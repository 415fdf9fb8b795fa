# shellcheck shell=sh
# remove_damaged_node_id DIRECTORY: Consul writes node-id without fsync, so a power loss can leave it empty, truncated
# or filled with NUL bytes. It then exits at every start (docs/contributing/assumptions/consul.md).
remove_damaged_node_id() {
  [ -e "$1/node-id" ] || return 0

  # An unreadable file is not known to be damaged.
  node_id=$(tr '\000' '?' <"$1/node-id") || return 0
  if ! printf %s "$node_id" | tr -d ' \t\r\n' | grep -Eiqx '[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}'; then
    echo "consul: $1/node-id is damaged; replacing it"
    rm -f "$1/node-id"
  fi
}
