# shellcheck shell=sh
# ports.sh PING TARGET...: probes all targets at once, and prints "TARGET STATE" for each.
#   PING     a gossip ping in base64. Consul ignores any other UDP packet
#   TARGET   tcp/HOST/PORT, udp/HOST/PORT or http/HOST/PORT
#   STATE    open, closed, or unknown if there is no tool for the protocol
# The working directory is private and temporary.
printf %s "$1" | base64 -d >ping
shift

# The invalid telnet option makes curl disconnect without sending anything, so Consul logs no error.
probe_tcp() {
  code=0
  curl -s --noproxy '*' --connect-timeout 3 --max-time 4 -t invalid=1 "telnet://$1:$2" >/dev/null || code=$?
  case $code in
    1) echo unknown ;;
    6 | 7 | 28) echo closed ;;
    *) echo open ;;
  esac
}

# Unlike probe_tcp, this fails for a process that is hung.
probe_http() {
  if curl -s --noproxy '*' --max-time 4 -o /dev/null "http://$1:$2/"; then echo open; else echo closed; fi
}

# Each prints the response to one ping. The Consul image has netcat, and an instance has bash.
ping_with_nc() { nc -n -u -w 1 "$1" "$2" <ping; }
ping_with_bash() {
  # shellcheck disable=SC2016
  bash -c 'exec 3<>"/dev/udp/$0/$1" && cat ping >&3 && timeout 2 head -c 1 <&3' "$1" "$2"
}

probe_udp() {
  if nc -h 2>&1 | grep -q 'UDP mode'; then
    tool="nc"
  elif command -v bash >/dev/null; then
    tool="bash"
  else
    echo unknown
    return
  fi

  # A single datagram may be lost.
  for _ in 1 2; do
    if [ "$("ping_with_$tool" "$1" "$2" | wc -c)" -gt 0 ]; then
      echo open
      return
    fi
  done
  echo closed
}

for target in "$@"; do
  address=${target#*/}
  echo "$target $("probe_${target%%/*}" "${address%/*}" "${address#*/}" 2>/dev/null)" &
done
wait
