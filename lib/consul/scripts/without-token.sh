# shellcheck shell=sh
# Finds the services that only an operator's token may write. Prints, with JSON escapes:
#   without-token SERVICE   for each such service
#   abandoned NODE ID       for up to 25 of their instances
# Consul itself evaluates each token (docs/facts/consul.md, "ACLs and tokens"). Nodes without an agent are skipped,
# because operators register those. If a query fails or takes too long, nothing is printed.
# @include scripts/json.sh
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
send_requests() { sed 1d | curl -s -K - >responses; }

# response_rows COLUMN...: prints the elements of all successful responses, each of which is a JSON array.
response_rows() { { echo '[' && sed -n 's/ 200$/,/p' responses && echo '[]]'; } | json_rows '*.*' "$@"; }

api_rows catalog/services '*' @key | grep -vxE 'consul(-members)?' >services || exit 0

tokens=$(api_body GET acl/tokens) || exit 0
case $tokens in
  '['*) ;;
  *'ACL support disabled'*) tokens='[]' ;;
  *) exit 0 ;;
esac
tokens=$(printf '%s' "$tokens" |
  json_rows '*' SecretID Policies Roles ServiceIdentities NodeIdentities TemplatedPolicies) || exit 0

# Of the tokens with the same permissions, one is enough. The anonymous token belongs to no service.
printf '%s\n' "$tokens" | awk -F '\t' 'NF && $1 != "anonymous" && !seen[$2, $3, $4, $5, $6]++ { print $1 }' |
  split_lines 50 tokens-

# Remove from `services` what some token may write.
for batch in tokens-*; do
  if [ ! -e "$batch" ] || [ ! -s services ]; then break; fi

  # Consul accepts 64 checks per request. The first one identifies operators: they may write ACLs.
  rm -f services-*
  split_lines 63 services- <services
  for file in services-*; do
    {
      echo '[{"Resource":"acl","Access":"write"}'
      sed 's/.*/,{"Resource":"service","Access":"write","Segment":"&"}/' "$file"
      echo ']'
    } >"checks-$file"
    while read -r token; do format_request internal/acl/authorize "$token" "checks-$file"; done <"$batch"
  done | send_requests || exit 0

  # 403 means that the token was revoked meanwhile.
  if grep -qvE ' (200|403)$' responses || [ "$(date +%s)" -ge "$deadline" ]; then exit 0; fi

  response_rows Resource Allow Segment >decisions || exit 0
  awk -F '\t' '
    FILENAME == "services" { if (!($0 in writable)) print; next }
    $1 == "acl" { is_operator = $2 == "true"; next }
    $2 == "true" && !is_operator { writable[$3] }' decisions services >remaining
  mv remaining services
done
[ -s services ] || exit 0

# Names with a backslash or a control character are skipped.
token=$(cat "$CONSUL_HTTP_TOKEN_FILE")
sed 's/%/%25/g; s/ /%20/g; s/#/%23/g; s/?/%3F/g; s/&/%26/g; s/</%3C/g; s/>/%3E/g; s/\\"/%22/g; /\\/d' services |
  while read -r name; do format_request "catalog/service/$name" "$token"; done | send_requests || :

response_rows ServiceName Node ServiceID NodeMeta.external-node NodeMeta.external-source ServiceMeta.external-source |
  awk -F '\t' '
    $4 == "true" || $5 == "kubernetes" || $6 == "kubernetes" { next }
    !seen[$1]++ { print "without-token", $1 }
    count++ < 25 { print "abandoned", $2, $3 }'
