# shellcheck shell=sh
# Inspects or renews this server's TLS certificate.
#   certificate.sh dates       prints the validity dates in OpenSSL's format, `expiredCa` if its CA has expired, and the
#                              local Unix time
#   certificate.sh renew DIR   installs the certificate and key from DIR/pem, and the CAs from DIR/ca if it exists, and
#                              reloads Consul. This needs neither a restart nor new user data
etc=/etc/consul.d

# replace_file NAME: atomically replaces the file with stdin, keeping its owner and mode.
replace_file() {
  cp -p "$etc/$1" "$etc/$1.new"
  cat >"$etc/$1.new"
  mv -f "$etc/$1.new" "$etc/$1"
}

is_stopped() { ! systemctl is-active --quiet consul.service; }

case $1 in
  dates)
    openssl x509 -in "$etc/server.pem" -noout -startdate -enddate
    openssl verify -CAfile "$etc/ca.pem" -untrusted "$etc/server.pem" "$etc/server.pem" 2>&1 |
      sed -n 's/.* at [1-9] depth lookup: *certificate has expired/expiredCa/p'
    date +%s
    ;;
  renew)
    # User data writes the same files.
    exec 9>/run/consul.lock
    flock -w 300 9
    sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' "$2/pem" | replace_file server.pem
    sed -n '/BEGIN .*PRIVATE KEY/,/END .*PRIVATE KEY/p' "$2/pem" | replace_file server-key.pem
    [ ! -e "$2/ca" ] || replace_file ca.pem <"$2/ca"

    # A server that started without a leader cannot resolve any token yet, so fall back to SIGHUP.
    # A stopped server reads the certificate when it starts. In a restart loop, it can stop or start at any moment.
    api_call PUT agent/reload >/dev/null 2>&1 || is_stopped || systemctl reload consul.service || is_stopped
    ;;
esac
