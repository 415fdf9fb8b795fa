# shellcheck shell=sh
# Inspects or renews this server's TLS certificate.
#   certificate.sh dates       prints the validity dates in OpenSSL's format, then the local Unix time
#   certificate.sh renew DIR   installs the certificate and key from DIR/pem and reloads Consul. This needs neither a
#                              restart nor new user data
etc=/etc/consul.d

# replace_file NAME: atomically replaces the file with stdin, keeping its owner and mode.
replace_file() {
  cp -p "$etc/$1" "$etc/$1.new"
  cat >"$etc/$1.new"
  mv -f "$etc/$1.new" "$etc/$1"
}

case $1 in
  dates)
    openssl x509 -in "$etc/server.pem" -noout -startdate -enddate
    date +%s
    ;;
  renew)
    # User data writes the same files.
    exec 9>/run/consul.lock
    flock -w 300 9
    sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' "$2/pem" | replace_file server.pem
    sed -n '/BEGIN .*PRIVATE KEY/,/END .*PRIVATE KEY/p' "$2/pem" | replace_file server-key.pem

    # A server that started without a leader cannot resolve any token yet, so fall back to SIGHUP.
    # A stopped server reads the certificate when it starts.
    api_call PUT agent/reload >/dev/null 2>&1 || systemctl reload consul.service ||
      ! systemctl is-active --quiet consul.service
    ;;
esac
