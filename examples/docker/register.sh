#!/bin/sh
# Registers the published ports of this Docker host's containers with the local Consul agent, as Registrator did. See
# README.md for usage.
set -u

# The registered services, one name and port per line. Like the agent's own list, it survives restarts and reboots.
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

register() {
  printf '{"service":{"id":"docker-%s-%s","name":"%s","port":%s,"check":{"tcp":"127.0.0.1:%s","interval":"10s"}}}' \
    "$1" "$2" "$1" "$2" "$2" >"$work/service.json"
  consul services register "$work/service.json" >&2
}

while :; do
  # If Docker is unavailable, change nothing: the agent's health checks detect stopped containers.
  if list_ports >"$work/ports"; then
    # Docker lists a port once for IPv4 and once for IPv6.
    grep . "$work/ports" | sort -u >"$work/current"
    while read -r name port; do
      if grep -qxF "$name $port" "$state_file" || register "$name" "$port"; then echo "$name $port"; fi
    done <"$work/current" >"$work/next"
    grep -vxFf "$work/current" "$state_file" | while read -r name port; do
      consul services deregister -id="docker-$name-$port" >&2 || echo "$name $port" >>"$work/next"
    done
    cp "$work/next" "$state_file"
  fi
  sleep "${INTERVAL:-5}"
done
