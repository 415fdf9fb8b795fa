# shellcheck shell=sh
# Finds the services that no application token may write. Prints, with JSON escapes:
#   without-token SERVICE       for each such service
#   abandoned NODE ID           for up to 25 of their instances
#   anonymous-writes true       if a request without a token may register some service
#   wildcard-token SERVICE      in that case, for each service that only a token for all services may write
#   token-audit-failed REASON   if a query fails or takes too long
# Consul itself evaluates each token (docs/contributing/assumptions/consul.md, "ACLs and tokens"). Nodes without an agent are skipped,
# because operators register those.
# @include host/shared/json.sh
find_json_parser
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory" || exit
deadline=$(($(date +%s) + 30))

# split_lines COUNT PREFIX: splits stdin into files of COUNT lines.
split_lines() { awk -v size="$1" -v prefix="$2" '{ print >(prefix int((NR - 1) / size)) }'; }

# format_request PATH TOKEN [FILE]: prints one request of a curl config.
format_request() {
  printf 'next\ngloboff\npath-as-is\nmax-time = 5\nwrite-out = " %%{http_code}\\n"\n'
  printf 'url = "%s"\nheader = "X-Consul-Token: %s"\n' "$CONSUL_HTTP_ADDR/v1/$1" "$2"
  [ -z "${CONSUL_CACERT:-}" ] || printf 'cacert = "%s"\n' "$CONSUL_CACERT"
  [ -z "${3:-}" ] || printf 'data = "@%s"\n' "$3"
}

# Sends the requests on stdin over one connection, and writes a line with body and status for each to the file
# `responses`.
send_requests() { sed 1d | no_proxy='*' curl -s -K - >responses; }

# response_rows COLUMN...: prints the elements of all successful responses, each of which is a JSON array.
response_rows() { { echo '[' && sed -n 's/ 200$/,/p' responses && echo '[]]'; } | json_rows '*.*' "$@"; }

# Succeeds, so that the other scripts of the same command still run.
give_up() {
  echo "token-audit-failed $1"
  exit 0
}

# The two `plan` functions write the file `plan`. Each line has a token, and a file with the checks of one request.
# Every request starts with the fixed checks. Consul accepts 64 checks per request.

# plan_all_services TOKEN_FILE FIXED_CHECKS: checks each token in the file against each service in `services`.
plan_all_services() {
  rm -f services-*
  split_lines "$services_per_request" services- <services
  for file in services-*; do
    { echo "[$2" && format_service_checks <"$file" && echo ']'; } >"checks-$file"
    while read -r token _; do echo "$token checks-$file"; done <"$1"
  done >plan
}

# plan_named_services TOKEN_FILE FIXED_CHECKS: checks each token only against the services that start with a quoted
# string in its policies and identities. This is a guess, which usually leaves few services for `plan_all_services`.
plan_named_services() {
  : >plan
  [ -s "$1" ] || return 0

  while read -r _ accessor; do
    format_request "acl/token/$accessor?expanded=true" "$management_token"
  done <"$1" | send_requests || :
  format_service_checks <services >service-checks

  awk -v size="$services_per_request" -v fixed_checks="$2" '
    function end_request() {
      if (count == 0) return
      file = "checks-named-" requests++
      print "[" fixed_checks checks "]" >file
      close(file)
      print token, file
      checks = ""; count = 0
    }
    FILENAME == "services" {
      for (i = 1; i <= length($0); i++) { prefix = substr($0, 1, i); by_prefix[prefix, ++matches[prefix]] = FNR }
      next
    }
    FILENAME == "service-checks" { check[FNR] = $0; next }
    match($0, /"SecretID":"[^"]+"/) {
      token = substr($0, RSTART + 12, RLENGTH - 13)
      for (i = split($0, strings, /\\?"/); i > 0; i--) {
        if (!(strings[i] in matches)) continue
        for (j = 1; j <= matches[strings[i]]; j++) {
          service = by_prefix[strings[i], j]
          if (checked_for[service] == token) continue
          checked_for[service] = token
          checks = checks check[service]
          if (++count == size) end_request()
        }
      }
      end_request()
    }' services service-checks responses >plan
}

# Sends the requests in `plan`, and writes their results to the file `decisions`.
authorize() {
  while read -r token file; do
    format_request internal/acl/authorize "$token" "$file"
  done <plan | send_requests || give_up 'the server did not respond'

  # 403 means that the token was revoked meanwhile.
  if grep -qvE ' (200|403)$' responses; then give_up 'the server could not evaluate a token'; fi
  [ "$(date +%s)" -lt "$deadline" ] || give_up 'evaluating the tokens took more than 30 s'
  response_rows Resource Allow Segment >decisions || give_up 'unexpected response from the server'
}

# With default_policy = allow, every token may write a service that none of its rules matches. It may then also write
# the service's intentions, whereas a matching rule allows that only if it says so. This tells the two apart.
format_service_checks() {
  checks=',{"Resource":"service","Access":"write","Segment":"&"}'
  if [ "$allows_by_default" = true ]; then checks=',{"Resource":"intention","Access":"write","Segment":"&"}'$checks; fi
  sed "s/.*/$checks/"
}

api_rows catalog/services '*' @key >catalog || give_up "cannot list the services with this stack's management token"
grep -vxE 'consul(-members)?' catalog >services || exit 0

management_token=$(cat "$CONSUL_HTTP_TOKEN_FILE")
allows_by_default=false anonymous_writes=false services_per_request=62
tokens=$(api_body GET acl/tokens) || give_up 'the server did not respond'
case $tokens in
  '['*)
    # No policy for applications grants these two, so they reveal the default policy.
    echo anonymous >anonymous
    plan_all_services anonymous '{"Resource":"keyring","Access":"write"},{"Resource":"operator","Access":"write"}'
    authorize
    [ -s decisions ] || give_up 'the server could not evaluate the anonymous token'
    if grep -qE '^(keyring|operator).true' decisions; then allows_by_default=true services_per_request=30; fi
    if grep -qE '^[a-z]+.true' decisions; then anonymous_writes=true; fi
    ;;
  *'ACL support disabled'*) tokens='[]' anonymous_writes=true ;;
  *) give_up "cannot list the tokens with this stack's management token" ;;
esac
[ "$anonymous_writes" = false ] || echo 'anonymous-writes true'

tokens=$(printf '%s' "$tokens" |
  json_rows '*' SecretID Policies Roles ServiceIdentities NodeIdentities TemplatedPolicies Description AccessorID) ||
  give_up 'unexpected response from the server'

# Of the tokens with the same permissions, one is enough. The anonymous token belongs to no service, and the
# controller's registers none.
printf '%s\n' "$tokens" | awk -F '\t' '
  $1 == "anonymous" || $7 ~ /^consul-controller, stack / { next }
  NF && !seen[$2, $3, $4, $5, $6]++ { print $1, $8 }' >distinct-tokens
split_lines 50 tokens- <distinct-tokens

# Operators may write ACLs. A token for all services may write one that does not exist.
no_such_service=-no-such-service-
fixed_checks='{"Resource":"acl","Access":"write"}'$(echo "$no_such_service" | format_service_checks)

# Removes from `services` what some application token in `plan` may write.
remove_writable_services() {
  [ -s plan ] || return 0

  authorize
  awk -F '\t' -v no_such_service="$no_such_service" -v anonymous_writes="$anonymous_writes" '
    FILENAME == "services" { if (!($0 in writable)) print; next }
    $1 == "acl" { is_operator = $2 == "true"; next }
    $1 == "intention" { is_default = $2 == "true"; next }
    { is_granted = $2 == "true" && !is_default && !is_operator }
    $3 == no_such_service { proves_nothing = is_granted && anonymous_writes == "true"; next }
    is_granted && proves_nothing { print $3 >>"wildcard"; next }
    is_granted { writable[$3] }' decisions services >remaining
  mv remaining services
}

# Writes the file `instances`: the instances of `services` that need a token, and whether their node has an agent.
# Writes the services that cannot be looked up to `unlisted`. Fails if any other lookup fails.
list_instances() {
  : >instances
  # The instances of a name with a backslash or a control character cannot be looked up.
  sed 's/%/%25/g; s/ /%20/g; s/#/%23/g; s/?/%3F/g; s/&/%26/g; s/</%3C/g; s/>/%3E/g; s/\\"/%22/g; /\\/d' services >paths
  sed -n 'h; s/\\"//g; /\\/{g; p;}' services >unlisted
  [ -s paths ] || return 0

  while read -r name; do format_request "catalog/service/$name" "$management_token"; done <paths | send_requests || :

  # Nor can those of a name that Consul rejects or redirects in a URL, such as one with a full-width space.
  sed -n 's/.* \([0-9][0-9][0-9]\)$/\1/p' responses >statuses
  sed 'h; s/\\"//g; /\\/d; g' services | awk '(getline status <"statuses") > 0 && status ~ /^(30.|400)$/' >>unlisted

  response_rows ServiceName Node ServiceID NodeMeta.external-node NodeMeta.external-source ServiceMeta.external-source \
    >all-instances || give_up 'unexpected response from the server'

  # Only a node with an agent has this check. While requests need no token, an application may use the catalog directly.
  api_rows 'health/state/any?filter=CheckID%3D%3DserfHealth' '*' Node >members || give_up 'cannot list the agents'
  awk -F '\t' -v OFS='\t' -v anonymous_writes="$anonymous_writes" '
    FILENAME == "members" { has_agent[tolower($0)]; next }
    !(tolower($2) in has_agent) && anonymous_writes != "true" { next }
    $4 == "true" || $5 == "kubernetes" || $6 == "kubernetes" { next }
    { print $1, $2, $3, (tolower($2) in has_agent) }' members all-instances >instances

  [ -s statuses ] && ! grep -Eqv '^(200|30.|400)$' statuses
}

remove_external_services() {
  list_instances || return 0

  awk -F '\t' '
    FILENAME != "services" { may_need_token[tolower($1)]; next }
    tolower($0) in may_need_token' instances unlisted services >remaining
  mv remaining services
}

: >wildcard
plan_named_services distinct-tokens "$fixed_checks"
remove_writable_services

for batch in tokens-*; do
  # Every batch would check them in vain. Finding them costs about as much as one batch.
  if [ "$batch" = tokens-1 ]; then remove_external_services; fi
  if [ ! -e "$batch" ] || [ ! -s services ]; then break; fi

  plan_all_services "$batch" "$fixed_checks"
  remove_writable_services
done

is_complete=true
list_instances || is_complete=false
if [ "$anonymous_writes" = true ]; then sed 's/^/without-token /' unlisted; fi
awk -F '\t' '
  FILENAME == "wildcard" { wildcard[$0]; next }
  !seen[$1]++ { print ($1 in wildcard ? "wildcard-token" : "without-token"), $1 }
  !($1 in wildcard) && $4 && count++ < 25 { print "abandoned", $2, $3 }
' wildcard instances

[ "$is_complete" = true ] || give_up 'cannot list the instances of every service'
