# shellcheck shell=sh
# instances.sh SERVICE...: prints a line for each instance of these URL-encoded services, with "any", its node's address,
# and its service, ID, address and port. The line ends in "heartbeat" if Spring has registered the instance with a TTL
# check, and no check sends it a request. An instance whose checks pass has a second line, with "passing".
# @include host/shared/json.sh
for state in any passing; do
  query=consistent
  if [ "$state" = passing ]; then query="$query&passing"; fi

  for service; do
    printf 'url = "/v1/health/service/%s?%s"\nclient-token\nfail\nwrite-out = ","\n' "$service" "$query"
  done | send_requests >responses

  { echo '[' && cat responses && echo '[]]'; } >entries
  json_rows '*.*.Checks.*' Node ServiceID Type <entries >checks
  json_rows '*.*' Node.Address Service.Service Service.ID Service.Address Service.Port \
    Node.Node Service.Meta.secure Service.Tags <entries >rows

  # Spring Cloud Consul always sets `secure`, as metadata or as a tag.
  awk -F '\t' -v OFS='\t' -v state="$state" '
    FILENAME == "checks" && $3 == "ttl" { has_ttl[$1, $2] }
    FILENAME == "checks" && $3 ~ /^(http|grpc|h2ping|script|docker)$/ { is_probed[$1, $2] }
    FILENAME == "rows" {
      has_only_heartbeat = ($7 != "" || $8 ~ /"secure=/) && ($6, $3) in has_ttl && !(($6, $3) in is_probed)
      print state, $1, $2, $3, $4, $5 + 0, (has_only_heartbeat ? "heartbeat" : "")
    }' checks rows
done
