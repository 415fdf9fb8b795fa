# shellcheck shell=sh
# request.sh METHOD PATH BODY: sends one request with this server's management token, and prints the response body and
# status. The arguments must hold no secret. It writes no file, so it also works if the disk is full.
printf 'header = "X-Consul-Token: %s"\n' "$(cat "$CONSUL_HTTP_TOKEN_FILE")" |
  curl -K - -sS --noproxy '*' --max-time 10 ${CONSUL_CACERT:+--cacert "$CONSUL_CACERT"} -w ' %{http_code}' \
    -X "$1" ${3:+--data-binary "$3"} "$CONSUL_HTTP_ADDR/v1/$2"
