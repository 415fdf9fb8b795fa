# shellcheck shell=sh
# autopilot.sh SERVERS: sets autopilot's MinQuorum to the number of servers. Consul reads min_quorum from its
# configuration file only when the cluster is bootstrapped (docs/contributing/assumptions/consul.md).
# @include host/shared/json.sh
settings=$(api_rows operator/autopilot/configuration '*' @key @json)
if printf '%s\n' "$settings" | grep -qxF "$(printf 'MinQuorum\t%s' "$1")"; then exit 0; fi

# The request replaces the whole configuration, so it repeats the other settings.
body=$(mktemp)
trap 'rm -f "$body"' EXIT
printf '%s\n' "$settings" | awk -F '\t' -v servers="$1" '
  BEGIN { printf "{\"MinQuorum\":%d", servers }
  $1 != "MinQuorum" { printf ",\"%s\":%s", $1, $2 }
  END { print "}" }' >"$body"
api_call PUT operator/autopilot/configuration "$body" >/dev/null
echo "set autopilot min_quorum to $1"
