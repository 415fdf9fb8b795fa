# shellcheck shell=sh
# Transfers leadership to the server whose Raft ID is the first argument.
# @include host/shared/json.sh
find_json_parser
result=$(api_body POST "operator/raft/transfer-leader?id=$1")
if [ "$(printf '%s' "$result" | json_rows . Success 2>/dev/null)" != true ]; then
  echo "leadership transfer failed: $result" >&2
  exit 1
fi
echo "transferred leadership to $1"
