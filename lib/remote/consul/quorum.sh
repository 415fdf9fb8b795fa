# shellcheck shell=sh disable=SC2154 # exits.sh sets `crashes` and `exit_cause`.
# quorum.sh SAMPLES INTERVAL_SECONDS: prints this server's view of the cluster, one line of JSON per sample
# (lib/consul/quorum.ts).
# @include host/shared/json.sh
# @include remote/instance/exits.sh
find_json_parser
export API_SECONDS=3

# get_json PATH: prints the response, or null if there is none. Autopilot returns 429 with a valid body if a server is
# unhealthy.
get_json() {
  body=$(api_body GET "$1" 2>/dev/null) || body=
  case $body in
    '{'* | '['* | '"'*) printf '%s' "$body" ;;
    *) printf null ;;
  esac
}

# The next two responses are filtered here, because they grow with the cluster.
get_server_members() {
  api_rows agent/members '*' Tags.role Name Status 2>/dev/null |
    awk -F '\t' '$1 == "consul" { printf "%s{\"Name\":\"%s\",\"Status\":%d}", count++ ? "," : "", $2, $3 }'
}

get_raft_state() {
  api_rows agent/self Stats.raft state applied_index 2>/dev/null |
    awk -F '\t' '$1 != "" { printf "\"applied_index\":\"%s\",\"state\":\"%s\"", $2, $1 }'
}

get_unit_state() {
  state=$(systemctl show --property SubState consul.service 2>/dev/null) || state=
  state=${state#SubState=}
  # Between its exits, such a Consul is "running" for a moment.
  case $state in running | start* | auto-restart*) [ "$crashes" -lt 3 ] || state=crash-loop ;; esac
  # The unit does not exist until user data has run. That is a fault only once the boot has finished.
  case $(systemctl show --property LoadState consul.service 2>/dev/null) in
    *not-found) case $(systemctl is-system-running) in initializing | starting) ;; *) state=absent ;; esac ;;
  esac
  if systemctl is-failed --quiet consul-disk.service 2>/dev/null; then echo unmounted && return; fi
  # Why watchdog.sh has stopped Consul, on an instance or in a pod. Consul's user can write this file.
  cause=$(head -c 32 /run/consul-watchdog/stopped 2>/dev/null) || cause=
  case $cause in disk-full | disk-read-only | disk-error | disk-hung | stuck) echo "$cause" && return ;; esac
  if [ "$state" = dead ] && [ -e /opt/consul/data/recover.pending ]; then state=recovering; fi
  if [ -e /opt/consul/left-cluster ]; then state=left; fi
  printf '%s' "$state"
}

# get_error STATE: prints the cause from the journal, as the content of a JSON string.
get_error() {
  case $1 in
    unmounted) journalctl -b -t disk.sh -n 1 -o cat ;;
    crash-loop | start-pre | auto-restart*) echo "$exit_cause" ;;
  esac 2>/dev/null | tr -cd ' -~' | cut -c 1-600 | sed 's/["\\]/\\&/g'
}

# The digests of the configuration that Consul was started with or last reloaded.
running_digests=$(cat /run/consul.runs 2>/dev/null) || running_digests=

# Those of the files on the disk. Early in a boot, user data is about to replace them.
installed_digests=$(systemctl is-active --quiet sysinit.target 2>/dev/null && cat /usr/local/lib/consul/wanted 2>/dev/null) ||
  installed_digests=

missing_programs=$(LC_ALL=C sha256sum -c /usr/local/lib/consul/programs.sha256 2>/dev/null |
  sed -n 's|^.*/\(.*\): FAILED.*|"\1"|p' | paste -sd , -)

sample=0
while [ "$sample" -lt "$1" ]; do
  [ "$sample" -eq 0 ] || sleep "$2"
  sample=$((sample + 1))

  leader=$(get_json status/leader)
  if [ "$leader" = null ]; then
    printf '{"leader":null,"health":null,"raft":null,"members":null,"self":null,"installed":"%s",' "${installed_digests% *}"
    read_exits
    unit=$(get_unit_state)
    printf '"runs":"%s","minQuorum":0,"unit":"%s","error":"%s"}\n' "${running_digests% *}" "$unit" "$(get_error "$unit")"
    exit 0
  fi

  min_quorum=$(api_rows operator/autopilot/configuration . MinQuorum 2>/dev/null) || min_quorum=
  # Read the local Raft state last: a caught-up server has then applied the index that the leader reported earlier.
  printf '{"leader":%s,"health":%s,"raft":%s,"members":[%s],"self":{%s},"runs":"%s","minQuorum":%s,' "$leader" \
    "$(get_json operator/autopilot/health)" "$(get_json operator/raft/configuration)" "$(get_server_members)" \
    "$(get_raft_state)" "${running_digests% *}" "${min_quorum:-0}"
  printf '"installed":"%s","missingPrograms":[%s]}\n' "${installed_digests% *}" "$missing_programs"
done
