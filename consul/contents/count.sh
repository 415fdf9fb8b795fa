# count.sh PREFIX...: prints the number of keys under each URL-encoded prefix, one per line.
for prefix; do
  printf 'url = "/v1/kv/%s?keys&pretty"\nclient-token\nwrite-out = "\\n%%{http_code}\\n"\n' "$prefix"
done | send_requests | awk '
  /^ *"/ { count++ }
  /^(200|404)$/ { print count + 0; count = 0; next }
  /^[0-9]+$/ { print "cannot list keys: HTTP status " $0 >"/dev/stderr"; exit 1 }'
