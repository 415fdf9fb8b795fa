# shellcheck shell=sh
# apply.sh DIGEST MODE SECONDS: applies the stored user data to this running instance. Waits up to SECONDS for the
# metadata service to return the user data with this DIGEST. MODE is "restart", or "reload", which changes nothing if
# Consul would have to restart. The last line of output is the result: reloaded, restarted, unchanged or "restart
# needed".
expected_digest=$1 mode=$2 seconds=$3
metadata=http://100.100.100.200/latest
user_data=$(mktemp /run/consul.apply.XXXXXX)
trap 'rm -f "$user_data"' EXIT

fetch_user_data() {
  token=$(curl -sf --max-time 5 -X PUT -H 'X-aliyun-ecs-metadata-token-ttl-seconds: 60' "$metadata/api/token") || token=
  printf 'header = "X-aliyun-ecs-metadata-token: %s"\n' "$token" |
    curl -K - -sf --max-time 30 -o "$user_data" "$metadata/user-data"
}

# The line that holds the digest is not part of it.
digest() { grep -v '^config=' "$user_data" | sha256sum | cut -c 1-16; }

deadline=$(($(date +%s) + seconds))
until fetch_user_data && [ "$(digest)" = "$expected_digest" ]; do
  if [ "$(date +%s)" -ge "$deadline" ]; then
    echo "apply: the metadata service did not return the new user data within $seconds seconds; nothing was changed" >&2
    exit 1
  fi
  sleep 0.5
done
CONSUL_APPLY=$mode sh "$user_data"
