# shellcheck shell=sh
# repeat.sh COUNT URL: requests URL up to COUNT times, and prints the first HTTP status other than 200, or else 200.
# Each request has its own connection, so that a Service picks an endpoint for each. 000 means no response.
# The file `token` is a curl config that sets the ACL token.
remaining=$1
status=200
while [ "$remaining" -gt 0 ] && [ "$status" = 200 ]; do
  status=$(curl -K token -s --noproxy '*' --max-time 4 -o /dev/null -w '%{http_code}' "$2") || :
  remaining=$((remaining - 1))
done
echo "$status"
