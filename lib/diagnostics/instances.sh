# shellcheck shell=sh
# instances.sh SERVICE...: prints a line for each instance of these URL-encoded services, with "any", its node's address,
# and its service, ID and address. An instance whose checks pass has a second line, with "passing".
# @include scripts/json.sh
for state in any passing; do
  query=consistent
  if [ "$state" = passing ]; then query="$query&passing"; fi

  for service; do
    printf 'url = "/v1/health/service/%s?%s"\nclient-token\nfail\nwrite-out = ","\n' "$service" "$query"
  done | send_requests >responses

  { echo '[' && cat responses && echo '[]]'; } |
    json_rows '*.*' Node.Address Service.Service Service.ID Service.Address >rows
  awk -v state="$state" '{ print state "\t" $0 }' rows
done
