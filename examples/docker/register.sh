#!/bin/sh
# Registers the published ports of this Docker host's containers with the local Consul agent, as Registrator did. See
# README.md for usage.
set -u

# The services to deregister once their containers are gone, one name and port per line.
# Like the agent's own list, it survives restarts and reboots.
state_file=${STATE:-/var/lib/consul-docker}
[ -e "$state_file" ] || : >"$state_file" || exit 1
# shellcheck disable=SC2016 # $name is a Go template variable.
template='{{ $name := index .Config.Labels "consul.service" }}{{ range .NetworkSettings.Ports }}{{ range . }}{{ $name }} {{ .HostPort }}
{{ end }}{{ end }}'
work=$(mktemp -d) || exit 1
trap 'rm -rf "$work"' EXIT
trap 'exit 0' INT TERM

list_ports() {
  ids=$(docker ps --quiet --no-trunc --filter label=consul.service) || return 1
  # shellcheck disable=SC2086 # Each ID is one argument.
  [ -z "$ids" ] || docker inspect --format "$template" $ids
}

# Prints the agent's HTTP status for a service: 200 if it is registered, 404 if not. Discovery needs no token.
query_status() {
  curl -s --max-time 10 -o /dev/null -w '%{http_code}' "${CONSUL_HTTP_ADDR:-127.0.0.1:8500}/v1/agent/service/$1"
}

# A TCP check is critical after an agent restart until it first runs, so its interval is short.
register() {
  printf '{"service":{"id":"docker-%s-%s","name":"%s","port":%s,"check":{"tcp":"127.0.0.1:%s","interval":"2s"}}}' \
    "$1" "$2" "$1" "$2" "$2" >"$work/service.json"
  output=$(consul services register "$work/service.json" 2>&1)
  printf '%s\n' "$output" >&2
  case $output in
    *"code: 403"*) echo "Check that the token is current and that consul:apps lists $1 in its services" >&2 ;;
  esac
}

deregister() {
  [ "$(query_status "$1")" = 404 ] || consul services deregister -id="$1" >&2
}

while :; do
  # If Docker is unavailable, change nothing: the agent's health checks detect stopped containers.
  if list_ports >"$work/ports"; then
    # Docker lists a port once for IPv4 and once for IPv6.
    grep . "$work/ports" | sort -u >"$work/current"
    cp "$work/current" "$work/next"
    # Query the agent rather than the state file: an agent that has lost its data forgets its services.
    while read -r name port; do
      [ "$(query_status "docker-$name-$port")" = 200 ] || register "$name" "$port"
    done <"$work/current"
    grep -vxFf "$work/current" "$state_file" | while read -r name port; do
      deregister "docker-$name-$port" || echo "$name $port" >>"$work/next"
    done
    cp "$work/next" "$state_file"
  fi
  sleep "${INTERVAL:-5}"
done
