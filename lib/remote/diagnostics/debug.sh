# shellcheck shell=sh
# debug.sh SECTION BYTES SECRET_PATH...: prints one section of a server's diagnostics, gzipped and base64-encoded. If
# the result would exceed BYTES, a note replaces the start of the text. Secrets found in the SECRET_PATHs (files or
# directories) are redacted, because Cloud Assistant keeps command output for weeks. Writes nothing to disk.
section=$1 limit=$2
shift 2
# A failing command must not end the script; its error becomes part of the output.
set +e

print_endpoint() { printf '\n== %s\n%s\n' "$1" "$(api_body GET "$1" 2>&1)"; }

print_section() {
  case $section in
    journal) journalctl --no-pager -o short-iso -n 20000 -u 'consul*' ;;
    boot)
      journalctl --no-pager -o short-iso -n 500 -u 'cloud-*'
      tail -n 500 /var/log/cloud-init-output.log
      # cloud-init 23.2 has the output of a failed boothook only here.
      grep -E -A 40 'WARNING|ERROR' /var/log/cloud-init.log | tail -n 300
      ;;
    units)
      systemctl --failed --no-pager
      systemctl list-timers --all --no-pager 'consul*'
      systemctl status --no-pager -l -n 0 'consul*'
      ;;
    disk)
      df -h && uptime && free &&
        for path in /opt/consul /consul/data; do [ ! -d "$path" ] || du -ak "$path"; done
      ;;
    consul)
      consul version
      for path in status/leader status/peers operator/autopilot/state operator/raft/configuration \
        operator/autopilot/configuration; do print_endpoint "$path"; done
      ;;
    members) print_endpoint agent/members ;;
    self) print_endpoint agent/self ;;
    metrics) print_endpoint agent/metrics ;;
  esac
}

# Prints tokens, gossip keys and the lines of private keys, one per line. Matches by shape instead of parsing, so that
# it also finds the secrets in PEM files, plain text and malformed JSON.
list_secrets() {
  cat "$CONSUL_HTTP_TOKEN_FILE"
  echo
  [ $# -eq 0 ] || find "$@" -type f -exec cat {} + 2>/dev/null | sed 's/"AccessorID": *"[^"]*"//g' |
    grep -oE '"[0-9a-f-]{36}"|"[A-Za-z0-9+/]{22,}={0,2}"|^[A-Za-z0-9+/]{40,}={0,2}$' | tr -d '"'
}

# awk reads the secrets, then this separator, then the text to redact.
separator="== end of secrets"
text=$({ list_secrets "$@" && printf '%s\n' "$separator" && print_section 2>&1; } | awk -v separator="$separator" '
  !in_text && $0 == separator { in_text = 1; next }
  !in_text { if (length($0) > 15) secret[++count] = $0; next }
  /-----BEGIN [A-Z ]*PRIVATE KEY-----/ { in_key = 1 }
  in_key { if (/-----END/) in_key = 0; print "[secret]"; next }
  {
    for (i = 1; i <= count; i++) while (at = index($0, secret[i]))
      $0 = substr($0, 1, at - 1) "[secret]" substr($0, at + length(secret[i]))
    print
  }')

total=$(printf %s "$text" | wc -c)
bytes=$((total))
print_text() {
  [ "$bytes" -eq "$total" ] || echo "== the first $((total - bytes)) bytes were left out"
  printf %s "$text" | tail -c "$bytes"
}

while encoded=$(print_text | gzip -9 | base64 | tr -d '\n') && [ "${#encoded}" -gt "$limit" ]; do
  bytes=$((bytes * 3 / 4))
done
printf '%s\n' "$encoded"
