# shellcheck shell=sh
# count.sh PREFIX...: prints the number of keys under each URL-encoded prefix, one per line.
for prefix; do
  response=$(printf 'url = "/v1/kv/%s?keys"\nclient-token\nwrite-out = " %%{http_code}"\n' "$prefix" | send_requests)
  case $response in
    *' 200')
      # Without its escapes, a JSON list of strings has two quotes for each. Parsing a long list takes seconds.
      quotes=$(printf '%s\n' "$response" | LC_ALL=C sed 's/\\.//g' | LC_ALL=C tr -cd '"' | wc -c)
      echo $((quotes / 2))
      ;;
    *' 404') echo 0 ;;
    *) echo "cannot list keys: HTTP status ${response##* }" >&2 && exit 1 ;;
  esac
done
