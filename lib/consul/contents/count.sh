# shellcheck shell=sh
# count.sh PREFIX...: prints the number of keys under each URL-encoded prefix, one per line.
# @include scripts/json.sh
for prefix; do
  response=$(printf 'url = "/v1/kv/%s?keys"\nclient-token\nwrite-out = " %%{http_code}"\n' "$prefix" | send_requests)
  case $response in
    *' 200')
      indexes=$(printf '%s' "${response% 200}" | json_rows '*' @key)
      printf '%s' "$indexes" | awk 'END { print NR }'
      ;;
    *' 404') echo 0 ;;
    *) echo "cannot list keys: HTTP status ${response##* }" >&2 && exit 1 ;;
  esac
done
