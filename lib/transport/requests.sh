# shellcheck shell=sh
# Precedes each script that exchange.sh runs. The working directory is private and temporary. The file `token` in it is
# a curl config that sets the client's ACL token.

# Reads a curl config whose URLs start with /v1/, and sends its requests over one connection. Stops at the first request
# that gets no response. The line `client-token` is replaced by the file `token`: older versions of curl, such as 7.65,
# would apply an included config to the first request only.
send_requests() {
  awk '
    BEGIN { getline token <"token" }
    $0 == "client-token" { print token; next }
    sub(/^url = "/, "&" ENVIRON["CONSUL_HTTP_ADDR"]) {
      if (count++) print "next"
      print "silent\nshow-error\npath-as-is\nmax-time = 30"
      if (ENVIRON["CONSUL_CACERT"] != "") print "cacert = \"" ENVIRON["CONSUL_CACERT"] "\""
    }
    { print }' | no_proxy='*' curl --fail-early -K -
}
