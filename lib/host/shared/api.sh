#!/bin/sh
# Client for the Consul HTTP API, prepended to scripts that query a running cluster. Requires CONSUL_HTTP_ADDR and
# CONSUL_HTTP_TOKEN_FILE (a file with the management token), and CONSUL_CACERT for HTTPS.
set -eu
umask 077

# api_request METHOD PATH [FILE]: prints the response body and status on one line, as in `{"ID":"..."} 200`. Newlines in
# the body become tabs. Fails if there is no response within API_SECONDS. The token goes through stdin to stay out of
# `ps`.
api_request() {
  response=$(printf 'header = "X-Consul-Token: %s"\n' "$(cat "$CONSUL_HTTP_TOKEN_FILE")" |
    curl -K - -sS --noproxy '*' --max-time "${API_SECONDS:-10}" ${CONSUL_CACERT:+--cacert "$CONSUL_CACERT"} \
      -w ' %{http_code}' -X "$1" ${3:+--data-binary "@$3"} "$CONSUL_HTTP_ADDR/v1/$2") || return 1
  printf '%s' "$response" | tr '\n' '\t'
}

# api_body METHOD PATH [FILE]: prints the response body, whatever the status.
api_body() {
  response=$(api_request "$@") || return 1
  printf '%s' "${response% ???}"
}

# api_call METHOD PATH [FILE]: prints the response body if the status is 200. Otherwise reports request and response,
# and fails.
api_call() {
  response=$(api_request "$@") || return 1
  case $response in
    *' 200') printf '%s' "${response% 200}" ;;
    *) printf '%s\n' "$1 $2${3:+ ${3##*/}}: $response" >&2 && return 1 ;;
  esac
}

# api_rows PATH ROWS COLUMN...: sends a GET request and passes the response to json_rows. The script must include
# json.sh.
api_rows() {
  response=$(api_call GET "$1") || return 1
  shift
  printf '%s' "$response" | json_rows "$@"
}
