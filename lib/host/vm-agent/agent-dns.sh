# shellcheck shell=sh disable=SC2154 # agent-user-data.ts sets dns (a drop-in) and dns_sha256 (of what we write to it).
# Part of agent.sh: forwarding of .consul by systemd-resolved. The agent runs whether or not that is possible.

# The machine's owner may have a drop-in with the same name.
is_own_drop_in() { [ -f "$dns" ] && [ "$(sha256sum <"$dns")" = "$dns_sha256  -" ]; }

# Prints why .consul cannot be forwarded, or nothing if it can.
find_dns_blocker() {
  if ! systemctl is-active --quiet systemd-resolved && ! systemctl is-enabled --quiet systemd-resolved 2>/dev/null; then
    echo "systemd-resolved is not installed or not enabled"
  elif [ "$(systemctl --version | sed -n '1s/^systemd \([0-9]*\).*/\1/p')" -lt 246 ]; then
    echo "systemd-resolved is older than version 246"
  elif [ -e "$dns" ] && ! is_own_drop_in; then
    echo "$dns was not written by this script"
  else
    # With several global DNS servers, systemd-resolved sends any name to any of them, so other names could fail.
    grep -lsE '^ *DNS=.' /etc/systemd/resolved.conf /run/systemd/resolved.conf.d/* /etc/systemd/resolved.conf.d/* |
      grep -vxF "$dns" | sed 's/$/ has DNS=/'
  fi
}

plan_dns() {
  if [ -f "$stage$dns" ]; then
    blocker=$(find_dns_blocker)
    [ -n "$blocker" ] || return 0

    log "DNS forwarding for .consul is not configured, because $blocker (docs/operations/vm-agents.md)" >&2
    unstage "$dns"
  fi
  if is_own_drop_in; then echo "$dns" >>"$stage/remove"; fi
}
