# shellcheck shell=sh
# remove_damaged_server_metadata DIRECTORY: a power loss can leave server_metadata.json empty, truncated or filled with
# NUL bytes, and Consul then exits at every start. The file has only the time at which the server last ran.
remove_damaged_server_metadata() {
  [ -r "$1/server_metadata.json" ] || return 0

  if ! grep -q '^{.*}' "$1/server_metadata.json"; then
    echo "consul: $1/server_metadata.json is damaged; replacing it"
    rm -f "$1/server_metadata.json"
  fi
}
