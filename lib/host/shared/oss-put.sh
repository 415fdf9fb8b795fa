#!/bin/sh
# oss-put.sh BUCKET PREFIX FILE NAME [KEYS]: uploads a file to an OSS bucket, with its number of keys as metadata. On an
# instance it uses the instance's RAM role. In a pod it uses the service account's role (RRSA), configured by OSS_REGION
# and the variables that the Alibaba Cloud SDKs read. Implements OSS signature version 4 itself, because the Consul
# image has no Python and may not have openssl, and curl can sign requests only since 7.75. METADATA_URL and
# OSS_ENDPOINT are for tests.
# @include host/shared/json.sh
set -eu
bucket=$1 key=$2$4 file=$3 keys=${5:-}
metadata=${METADATA_URL:-http://100.100.100.200}/latest

# request HOST CURL_ARGUMENT...: prints the response body. On failure, reports only the parts that hold no credentials.
request() {
  host=$1
  shift
  # All endpoints are inside the VPC, so bypass any proxy.
  response=$(curl -sS --noproxy '*' --connect-timeout 10 -w ' %{http_code}' "$@" 2>&1 | tr -d '\n')
  status=${response##* } body=${response% *}
  case $status in
    200) printf %s "$body" && return ;;
    [1-5]??) echo "$host: status $status $(get_field Code "$body"): $(get_field Message "$body")" >&2 ;;
    *) echo "$host: ${response% 000}" >&2 ;;
  esac
  return 1
}

# get_field NAME BODY: prints a top-level field of a response. STS and the metadata service return JSON; OSS errors are
# XML.
get_field() {
  case $2 in
    *"<$1>"*) printf %s "$2" | sed -n "s/.*<$1>\([^<]*\)<.*/\1/p" ;;
    # A warning from curl may precede the JSON.
    *'{'*) printf '{%s' "${2#*\{}" | json_rows . "$1" ;;
  esac
}

# get_metadata PATH: queries the instance metadata service. Secrets reach curl through stdin to stay out of `ps`.
get_metadata() {
  token=$(request metadata --max-time 10 -X PUT -H "X-aliyun-ecs-metadata-token-ttl-seconds: 60" \
    "$metadata/api/token") || return 1
  echo "header = \"X-aliyun-ecs-metadata-token: $token\"" |
    request metadata --max-time 10 -K - "$metadata/meta-data/$1"
}

# Prints the role's temporary credentials as a JSON object. STS accepts a service account token without a signature.
get_credentials() {
  if [ -z "${ALIBABA_CLOUD_ROLE_ARN:-}" ]; then
    role=$(get_metadata ram/security-credentials/) && get_metadata "ram/security-credentials/$role"
    return
  fi
  query="Action=AssumeRoleWithOIDC&Version=2015-04-01&Format=JSON&Timestamp=$(date -u +%Y-%m-%dT%H%%3A%M%%3A%SZ)"
  assumed=$(request "$ALIBABA_CLOUD_STS_ENDPOINT" --max-time 30 \
    "https://$ALIBABA_CLOUD_STS_ENDPOINT/?$query&SignatureNonce=$(cat /proc/sys/kernel/random/uuid)" \
    --data-urlencode "RoleArn=$ALIBABA_CLOUD_ROLE_ARN" \
    --data-urlencode "OIDCProviderArn=$ALIBABA_CLOUD_OIDC_PROVIDER_ARN" \
    --data-urlencode "OIDCToken@$ALIBABA_CLOUD_OIDC_TOKEN_FILE" \
    --data-urlencode "RoleSessionName=consul-snapshot") || return 1
  printf %s "$assumed" | json_rows . Credentials
}

# xor_bytes HEX MASK: prints the raw bytes, each XORed with the mask.
xor_bytes() {
  hex=$1 octal=
  while [ -n "$hex" ]; do
    byte=$((0x${hex%"${hex#??}"} ^ $2)) hex=${hex#??}
    octal=$octal\\0$((byte / 64))$((byte / 8 % 8))$((byte % 8))
  done
  printf %b "$octal"
}

# hmac KEY TEXT: prints the HMAC-SHA256 in hex. KEY is in hex too, and at most 64 bytes long.
hmac() {
  padded=$(printf %-128s "$1" | tr ' ' 0)
  inner=$({ xor_bytes "$padded" 0x36 && printf %s "$2"; } | sha256sum)
  { xor_bytes "$padded" 0x5c && xor_bytes "${inner%% *}" 0; } | sha256sum | cut -c 1-64
}

upload() {
  region=${OSS_REGION:-$(get_metadata region-id)} && credentials=$(get_credentials) || return 1
  access_key_id=$(get_field AccessKeyId "$credentials") &&
    access_key_secret=$(get_field AccessKeySecret "$credentials") &&
    security_token=$(get_field SecurityToken "$credentials") || return 1

  endpoint=${OSS_ENDPOINT:-$bucket.oss-$region-internal.aliyuncs.com}
  timestamp=$(date -u +%Y%m%dT%H%M%SZ)
  scope=${timestamp%T*}/$region/oss/aliyun_v4_request
  headers="content-md5:$md5
content-type:application/octet-stream
x-oss-content-sha256:UNSIGNED-PAYLOAD
x-oss-date:$timestamp${keys:+
x-oss-meta-keys:$keys}
x-oss-security-token:$security_token"

  request_digest=$(printf 'PUT\n/%s\n\n%s\n\n\nUNSIGNED-PAYLOAD' "$bucket/$key" "$headers" | sha256sum)
  signature=$(printf %s "aliyun_v4$access_key_secret" | od -An -v -tx1 | tr -d ' \n')
  for part in "${timestamp%T*}" "$region" oss aliyun_v4_request "OSS4-HMAC-SHA256
$timestamp
$scope
${request_digest%% *}"; do
    signature=$(hmac "$signature" "$part")
  done

  printf '%s\n' "$headers" "authorization:OSS4-HMAC-SHA256 Credential=$access_key_id/$scope,Signature=$signature" |
    sed 's/.*/header = "&"/' | request "$endpoint" --max-time 600 -K - -T "$file" "https://$endpoint/$key"
}

# OSS rejects an upload that does not match this digest.
md5=$(xor_bytes "$(md5sum <"$file" | cut -c 1-32)" 0 | base64)
for attempt in 1 2 3; do
  error=$(upload 2>&1) && exit 0
  [ "$attempt" = 3 ] || sleep "$attempt"
done
echo "consul-snapshot: cannot upload $4 to bucket $bucket: $error" >&2
exit 1
