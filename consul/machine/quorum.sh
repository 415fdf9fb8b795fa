# Prints what this server knows of the cluster, a line of JSON for each look: quorum.sh LOOKS SECONDS-BETWEEN.
API_SECONDS=3

# Null for what cannot be found out. Autopilot answers 429 with a body where something is amiss.
json() {
  body=$(api GET "$1" 2>/dev/null) || body=
  case $body in
    '{'* | '['* | '"'*) printf '%s' "$body" ;;
    *) printf null ;;
  esac
}

# The answers of a large cluster are larger than what comes through.
servers() {
  objects agent/members 2>/dev/null | grep '"role": "consul"' |
    sed 's/^"Name": "\([^"]*\)".*"Status": \([0-9]*\).*/{"Name":"\1","Status":\2}/' | paste -sd, -
}

# The digest of the configuration that Consul runs with: what it was started with, or has reloaded.
runs=$(cat /run/consul.runs 2>/dev/null) || runs=

look=0
while [ "$look" -lt "$1" ]; do
  [ "$look" -eq 0 ] || sleep "$2"
  look=$((look + 1))
  leader=$(json status/leader)
  if [ "$leader" = null ]; then
    unit=$(systemctl show --property SubState consul.service 2>/dev/null) || unit=
    # User data writes the unit at the first boot.
    case $(systemctl show --property LoadState consul.service 2>/dev/null) in *not-found) unit=absent ;; esac
    if [ -e /opt/consul/left-cluster ]; then unit=left; fi
    printf '{"leader":null,"health":null,"raft":null,"members":null,"self":null,"runs":"%s","minQuorum":0,"unit":"%s"}\n' \
      "${runs% *}" "${unit#SubState=}"
    exit 0
  fi
  min_quorum=$(field MinQuorum "$(json operator/autopilot/configuration)")
  # The own state comes last: what the leader had before must be in it.
  printf '{"leader":%s,"health":%s,"raft":%s,"members":[%s],"self":{%s},"runs":"%s","minQuorum":%s}\n' "$leader" \
    "$(json operator/autopilot/health)" "$(json operator/raft/configuration)" "$(servers)" \
    "$(json agent/self | grep -o '"\(state\|applied_index\)":"[^"]*"' | paste -sd, -)" "${runs% *}" "${min_quorum:-0}"
done
