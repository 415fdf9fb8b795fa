# Precedes each script that exchange.sh runs. The working directory is private and temporary. The file `token` in it is
# a curl config that sets the client's ACL token.

# Reads a curl config whose URLs start with /v1/, and sends its requests over one connection. Stops at the first request
# that gets no response.
send_requests() {
  awk '
    sub(/^url = "/, "&" ENVIRON["CONSUL_HTTP_ADDR"]) {
      if (count++) print "next"
      print "silent\nshow-error\npath-as-is\nmax-time = 30"
      if (ENVIRON["CONSUL_CACERT"] != "") print "cacert = \"" ENVIRON["CONSUL_CACERT"] "\""
    }
    { print }' | curl --fail-early -K -
}
