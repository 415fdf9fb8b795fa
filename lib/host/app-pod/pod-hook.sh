# shellcheck shell=sh
# pod-hook.sh wait|startup|liveness|drain: the init container, the probes and the preStop hook of an application. They
# act on the instances that the node's agent has for the pod's address. Application images often lack curl and jq, so
# this needs only bash or nc. Kubernetes rewrites two consecutive dollar signs.
agent_host=${CONFIG_SERVICE_HOST:?} agent_port=${CONFIG_SERVICE_PORT:?}
started_at=$(date +%s)
discovery=spring.cloud.consul.discovery
expiry_field="\"DeregisterCriticalServiceAfter\":\"${SPRING_CLOUD_CONSUL_DISCOVERY_HEALTHCHECKCRITICALTIMEOUT:-72h}\""
unique_id_hint="include the pod's address in the instance ID"
is_not_from_controller=CheckID+not+matches+%22%5Epod:%22

# A pod's containers share /dev/shm, which is always writable and outlasts their restarts. Files there record:
#   owned.PORT  a container has registered this port and listened on it itself
#   ids.PORT    the IDs that the agent has had for this port
#   http.PORT   the port has responded to HTTP
#   other.PORT  the port has another protocol
#   warned.*    a probe has reported a risky registration
markers=${CONSUL_POD_HOOK_STATE:-/dev/shm}/consul-hook.${POD_IP:-}

fail() {
  echo "$1" >&2
  exit 1
}

# The kubelet shows a probe's output only if it fails, and limits the rate of those events.
write_to_container_log() {
  # shellcheck disable=SC3013
  if [ "${KUBERNETES_SERVICE_HOST:-}" ] && [ /proc/1/ns/mnt -ef /proc/self/ns/mnt ]; then
    echo "consul-pod-hook: $1" 2>/dev/null >>/proc/1/fd/2
  fi
}

# is_new_warning KEY: succeeds once in the life of the pod.
is_new_warning() {
  [ ! -e "$markers.warned.$1" ] && touch "$markers.warned.$1" 2>/dev/null
}

has_elapsed() {
  [ $(($(date +%s) - started_at)) -ge "$1" ]
}

# contains WORDS WORD
contains() {
  case " $1 " in *" $2 "*) return 0 ;; esac
  return 1
}

# --- HTTP

# with_socket HOST PORT SECONDS COMMAND: runs a command with a connection on descriptor 3. Status 124 is a timeout.
# BusyBox's timeout would leave an orphan behind, which stays a zombie if PID 1 is the application. Without --norc, Bash
# reads ~/.bashrc if its input is a socket.
with_socket() {
  # shellcheck disable=SC2016
  bash --norc -o pipefail -c '
    { echo "$BASHPID" && exec 3<>"/dev/tcp/$0/$1" && eval "$3"; } | {
      LC_ALL=C
      read -r pid
      read -r -t "$2" -N 99999999 output
      status=$?
      printf %s "$output"
      if [ "$status" -gt 128 ]; then kill "$pid"; exit 124; fi
    }' "$@"
}

# exchange HOST PORT SECONDS HEAD [BODY]: prints the response. Status 124 is a timeout.
exchange() {
  if command -v bash >/dev/null; then
    printf '%s\r\n\r\n%s' "$4" "${5:-}" | with_socket "$1" "$2" "$3" 'cat >&3 && exec cat <&3'
    return
  fi

  # Some versions of nc close their half of the connection at the end of their input, which cancels the request, and
  # some apply -w only to connecting.
  { printf '%s\r\n\r\n%s' "$4" "${5:-}" && sleep 1; } | nc "$1" "$2" &
  for _ in $(seq "$3"); do
    sleep 1
    kill -0 $! 2>/dev/null || break
  done
  kill $! 2>/dev/null && wait && return 124
  wait
}

# request METHOD PATH [BODY]: queries the agent, sets response, and succeeds if its status is 200.
request() {
  body=${3:-}
  head=$(printf '%s /v1/%s HTTP/1.0\r\nHost: %s\r\nX-Consul-Token: %s\r\nContent-Length: %s' \
    "$1" "$2" "$agent_host" "${CONSUL_HTTP_TOKEN:-${SPRING_CLOUD_CONSUL_TOKEN:-}}" "${#body}")
  response=$(exchange "$agent_host" "$agent_port" "${request_seconds:-3}" "$head" "$body")
  response_has '^HTTP/1.. 200'
}

response_has() {
  printf '%s\n' "$response" | grep -qi "$1"
}

# print_field NAME: prints each value of a JSON field in the response.
print_field() {
  printf '%s\n' "$response" | grep -o "\"$1\": *[^,}]*" | cut -d : -f 2- | tr -d '" '
}

is_listening() {
  if command -v bash >/dev/null; then
    with_socket "$POD_IP" "$1" 3 : 2>/dev/null
  else
    nc -z -w 2 "$POD_IP" "$1" 2>/dev/null && return
    # The smaller of BusyBox's two versions has no -z.
    nc -w 2 "$POD_IP" "$1" -e true 2>/dev/null
  fi
}

# Any status shows that a request thread is free, so the request stays away from the application, which may log an error
# for it. Tomcat and Jetty reject the expectation. On other servers, Spring rejects the CORS preflight.
print_ping_request() {
  printf '%s\r\n' 'OPTIONS /actuator/health/ping HTTP/1.1' "Host: $POD_IP" 'User-Agent: consul-pod-hook' \
    'Expect: consul-pod-hook' 'Origin: http://consul-pod-hook' 'Access-Control-Request-Method: GET'
  printf 'Connection: close'
}

# ping_instance SECONDS: sets outcome to response, timeout or closed, and records the port's protocol.
ping_instance() {
  reply=$(exchange "$POD_IP" "$port" "$1" "$(print_ping_request)" 2>/dev/null)
  status=$? outcome=response

  if [ "${reply#HTTP/}" != "$reply" ]; then
    touch "$markers.http.$port" 2>/dev/null
  elif [ "$status" = 124 ] && [ -z "$reply" ]; then
    outcome=timeout
  elif ! is_listening "$port"; then
    outcome=closed
  elif [ ! -e "$markers.http.$port" ]; then
    touch "$markers.other.$port" 2>/dev/null
  fi
}

# --- Instances

# Sets instances to one word for each instance at the pod's address, which parse_instance reads.
list_instances() {
  request GET "agent/services?filter=Address==%22$POD_IP%22" || return

  # Spring Cloud Consul always sets `secure`, as metadata or as a tag. Tagged addresses repeat the port.
  fields=$(printf '%s' "$response" | tr -d ' \n' | grep -oE '"ID":"[^"]*","Service":"[^"]*"|"secure[="]|"Port":[0-9]+')
  instances='' id=''
  for field in $(printf '%s' "$fields" | tr -d '"') ID:; do
    case $field in
    ID:*)
      [ "$id" ] && instances="$instances ${port:-0}:$client:$name:$id"
      id=${field#ID:} && id=${id%,Service:*} name=${field##*:} port='' client=other
      ;;
    secure*) client=spring ;;
    Port:*) port=${port:-${field#Port:}} ;;
    esac
  done
}

# Sets port, client, name and id.
parse_instance() {
  port=${1%%:*} id=${1#*:}
  client=${id%%:*} id=${id#*:}
  name=${id%%:*} id=${id#*:}
}

has_spring_heartbeat() {
  [ "$client" = spring ] && [ "${SPRING_CLOUD_CONSUL_DISCOVERY_HEARTBEAT_ENABLED:-}" = true ]
}

# Sets response to the checks of the instance and of its node. Those that start with `pod:` are the controller's.
list_checks() {
  request GET "agent/checks?filter=(ServiceID==%22$id%22+or+ServiceID==%22%22)+and+$is_not_from_controller"
}

has_failing_check() {
  response_has '"Status": *"\(critical\|warning\)"'
}

# register_check PREFIX NAME FIELDS: gives the instance the check PREFIX:ID, with these JSON fields.
register_check() {
  request PUT agent/check/register "{\"ID\":\"$1:$id\",\"ServiceID\":\"$id\",\"Name\":\"$2\",$3}"
}

# Prints the TCP ports on which this container listens. It has its own mount namespace, even if the pod shares its
# processes. The sockets of another user's processes are not visible.
print_own_ports() {
  set -- /proc/self/fd
  for process in /proc/[0-9]*; do
    # shellcheck disable=SC3013
    if [ "$process/ns/mnt" -ef /proc/self/ns/mnt ]; then set -- "$@" "$process/fd"; fi
  done
  # shellcheck disable=SC2010
  sockets=$(ls -ln "$@" 2>/dev/null | grep -o 'socket:.*')

  grep -hs ' 0A ' /proc/net/tcp /proc/net/tcp6 | while read -r _ address _ _ _ _ _ _ _ inode _; do
    case $sockets in *"[$inode]"*) printf '%d ' "0x${address#*:}" ;; esac
  done
}

# Removes the instances of other containers from instances. Sets own_ids to those on whose port this one listens, and
# owns_port if it listens on a port that it has registered now or earlier.
select_own_instances() {
  own_ids='' owns_port='' stopped_ports=''
  [ "$instances" ] || return 0

  own_ports=$(print_own_ports)
  for instance in $instances; do
    parse_instance "$instance"
    contains "$own_ports" "$port" || continue
    own_ids="$own_ids $id" owns_port=yes
    touch "$markers.owned.$port" 2>/dev/null
  done

  for marker in "$markers".owned.*; do
    [ -e "$marker" ] || continue
    if contains "$own_ports" "${marker##*.}"; then
      owns_port=yes
    elif [ -z "$own_ids" ] && ! is_listening "${marker##*.}"; then
      stopped_ports="$stopped_ports ${marker##*.}"
    fi
  done

  candidates=$instances instances=''
  for instance in $candidates; do
    parse_instance "$instance"
    is_own_instance || continue
    instances="$instances $instance"
    grep -qsxF -e "$id" "$markers.ids.$port" || echo "$id" 2>/dev/null >>"$markers.ids.$port"
  done
}

is_own_instance() {
  contains "$own_ids" "$id" && return

  if [ "$owns_port" ]; then
    # Spring's ID and ID-management belong together, even if a proxy listens for one of them.
    [ -e "$markers.owned.$port" ] && return 1
    for own_id in $own_ids; do
      case $own_id in "$id"-*) return 0 ;; esac
      case $id in "$own_id"-*) return 0 ;; esac
    done
    return 1
  elif [ "$stopped_ports" ]; then
    # This container's process has exited, or has not opened its port again.
    contains "$stopped_ports" "$port"
  else
    # A proxy listens for this container, or its process is not visible.
    [ ! -e "$markers.owned.$port" ]
  fi
}

# --- The init container

# It never fails: after the time limits, the application starts as it would without it.
wait_for_agent() {
  # Without a leader, an agent holds a request for 7 s.
  request_seconds=10
  until request GET agent/services 2>/dev/null || response_has '^HTTP/1.. [45]'; do
    has_elapsed 300 && echo "starting without the Consul agent at $agent_host:$agent_port" && return
    [ "${is_waiting:-}" ] || echo "waiting for the Consul agent at $agent_host:$agent_port"
    is_waiting=yes
    sleep 1
  done

  # A new agent denies every token until it has joined. If the servers are down, the cache may have the configuration.
  started_at=$(date +%s) request_seconds=3
  until request GET status/peers 2>/dev/null; do
    has_elapsed 10 && echo "starting without the Consul servers" && return
    sleep 1
  done
}

# --- The startup probe

# A passing TTL check would outlast a crash by its whole TTL. The next heartbeat undoes this.
fail_ttl_checks() {
  is_udp=$(grep -hs "^ *[0-9]*: [0-9A-F]*:$(printf %04X "$port") " /proc/net/udp /proc/net/udp6)
  if [ "$port" = 0 ] || [ "$is_udp" ]; then return; fi

  check_ids=service:$id
  if ! has_spring_heartbeat; then
    request GET "agent/checks?filter=ServiceID==%22$id%22+and+Type==ttl+and+Status!=critical+and+$is_not_from_controller"
    check_ids=$(print_field CheckID)
  fi
  for check_id in $check_ids; do request PUT "agent/check/fail/$check_id?note=The+port+is+closed"; done
}

# Undoes what the hooks did before a restart. Sets response to the instance's checks, and succeeds if they pass.
resume_instance() {
  list_checks || return
  has_failing_check || return 0
  health=$response

  case $health in *_service_maintenance*) request PUT "agent/service/maintenance/$id?enable=false" ;; esac
  for check_id in "unresponsive:$id" "listening:$id"; do
    case $health in *"$check_id"*) request PUT "agent/check/deregister/$check_id" ;; esac
  done
  [ "$response" = "$health" ] || list_checks || return
  ! has_failing_check
}

# Prints the URL that the instance's HTTP check has last queried.
print_check_url() {
  printf '%s\n' "$response" | grep -o 'HTTP GET [^ ]*: ' | head -n 1 | cut -d ' ' -f 3 | sed 's/:$//'
}

# Spring's placeholders cannot remove the slash that ends a base path such as `/`, and Spring returns 404 for `//`.
repair_check_url() {
  url=$(print_check_url)
  case $url in *://*//*consul*) ;; *) return ;; esac

  url="${url%%://*}://$(printf %s "${url#*://}" | tr -s /)"
  health=$response
  register_check service "Service '$name' check" \
    "\"HTTP\":\"$url\",\"TLSSkipVerify\":true,\"Interval\":\"2s\",$expiry_field"
  response=$health
}

# Whether the text has something that identifies this pod.
names_pod() {
  case $1 in *"$POD_IP"* | *"$dashed_ip"* | *"$(uname -n | tr . -)"*) return 0 ;; esac
  return 1
}

# KV outranks the environment, so Spring may not have used our ID. One that the container's spec sets is accepted.
has_unique_id() {
  case ${SPRING_CLOUD_CONSUL_DISCOVERY_INSTANCEID:-} in *POD_IP*) ;; *) return 0 ;; esac
  names_pod "$id" && return

  # A random value has digits. So does a constant such as orders-01, which only a second pod reveals.
  case $(printf %s "${id#"${name%-management}"}" | sed "s/$port//") in *[0-9]*[0-9]*) ;; *) return 1 ;; esac
  request GET "health/service/$name?passing&filter=Service.ID==%22$id%22+and+Service.Address!=%22$POD_IP%22"
  ! response_has '"Node"'
}

# Succeeds, and prints the property to remove, if the checks in response would pass after the pod is gone.
print_missing_check_cause() {
  url=$(print_check_url)
  if ! print_field CheckID | grep -qv '^listening:'; then
    echo register-health-check
  else
    [ "$url" ] && ! names_pod "$url" && ! is_on_node "$url" && echo health-check-url
  fi
}

# The token cannot change the instance of another application that had this address. The subshell keeps response.
may_change_instance() (
  request PUT "agent/service/maintenance/$id?enable=false"
)

# Adds to warnings what may later go wrong with a passing Spring instance, whose checks are in response.
review_registration() {
  found=''
  if property=$(print_missing_check_cause); then
    register_check listening "The port is open" \
      "\"TCP\":\"$POD_IP:$port\",\"Interval\":\"1s\",\"Status\":\"passing\",$expiry_field"
    found="$id does not check the health of this pod, so only its port is checked. Remove $discovery.$property. "
  fi
  if ! has_unique_id; then
    found="${found}Every pod registers as $id, so pods on one node replace each other."
    found="$found Remove $discovery.instance-id, which is probably set in KV. "
  fi
  [ "$found" ] || return 0

  warnings=$warnings$found
  if is_new_warning "$port"; then has_new_warning=yes; fi
}

# Callers do find such a pod, so it must start. The probe fails once, so that the pod gets an event.
report_warnings() {
  [ "$warnings" ] || return 0
  echo "warning: $warnings" >&2
  [ "$has_new_warning" ] || return 0

  write_to_container_log "warning: $warnings"
  exit 1
}

# Whether a URL may be that of a host port.
is_on_node() {
  case $1 in *://localhost* | *://127.0.0.1:* | *://"${HOST_IP:-localhost}":*) return 0 ;; esac
  return 1
}

# Spring's placeholders cannot compare two ports, so our check path takes any management.server.port for a separate one.
print_shared_port_hint() {
  case $(print_check_url) in *":$port/"*/consul*) ;; *) return ;; esac
  printf '%s ' "If Actuator is on server.port, remove management.server.port and management.server.base-path."
}

# Prints why a Spring instance, whose checks are in response, does not pass.
print_check_problem() {
  if has_spring_heartbeat && ! response_has '"Output": *"\(HTTP GET\|Get\) '; then
    echo "$id sends no passing heartbeat. Check its health and $discovery.heartbeat.actuator-health-group." \
      "Before Spring Cloud Consul 3.1.3, use springDiscovery: http-check"
  else
    result=$(printf '%s\n' "$response" | grep -o 'HTTP GET [^ ]*: [0-9]*' | head -n 1)
    echo "the check of $id fails (${result:-no response}). $(print_shared_port_hint)Check its health," \
      "management.server.address, $discovery.health-check-url, $discovery.management-port and $discovery.scheme." \
      "If management.endpoints does not expose health without a login, or spring.mvc.servlet.path or" \
      "spring.webflux.base-path moves it, set SPRING_CLOUD_CONSUL_DISCOVERY_HEALTHCHECKPATH in the container"
  fi
}

# Prints the IDs that other pods have registered for this container's ports, and that identify no pod.
print_constant_ids() {
  for port in $(print_own_ports); do
    request GET "agent/services?filter=Port==$port+and+ID+matches+%22%5E%5B%5E0-9%5D*($port)?%24%22" && print_field ID
  done
}

print_missing_problem() {
  for id in $(print_constant_ids); do
    printf '%s ' "if this pod registers as $id, another pod on its node has replaced it: $unique_id_hint. Otherwise,"
  done

  request GET "agent/services?filter=%22-$dashed_ip-%22+in+ID+and+Address!=%22$POD_IP%22"
  if response_has '"ID"'; then
    echo "the application has registered the address '$(print_field Address | head -n 1)'." \
      "Remove $discovery.ip-address, $discovery.prefer-ip-address and $discovery.prefer-agent-address"
  else
    echo "if the application has started, check its log and token. With Spring, remove a host from" \
      "spring.config.import, and check spring.cloud.consul.scheme, spring.cloud.consul.path, $discovery.acl-token," \
      "$discovery.service-name, $discovery.register, and any property that has enabled: false"
  fi
}

# Maintenance mode and a passing TTL check outlast a container, so a restarted one must listen before either counts.
check_startup() {
  list_instances || fail "cannot query the Consul agent at $agent_host:$agent_port"
  dashed_ip=$(printf %s "$POD_IP" | tr .: --) listed=$instances instances=''
  closed='' problem='' passing='' warnings='' has_new_warning=''

  for instance in $listed; do
    parse_instance "$instance"
    if is_listening "$port"; then
      instances="$instances $instance"
    else
      fail_ttl_checks
      closed="nothing listens on port $port of $id (with Spring, see server.address and $discovery.port). Otherwise, "
    fi
  done

  listed=$instances
  select_own_instances
  if [ "$instances" ] && [ -z "$own_ids" ]; then
    # The owner's probe may be about to record its port.
    sleep 3
    instances=$listed
    select_own_instances
  fi

  for instance in $instances; do
    parse_instance "$instance"
    check_instance
  done

  [ "$passing" ] || fail "Consul has no passing instance at $POD_IP: ${problem:-$closed$(print_missing_problem)}"
  report_warnings
}

# Sets passing or problem. One instance is enough, because the others may be from the address's previous owner.
check_instance() {
  if ! resume_instance; then
    problem="a check of $id fails. Check the application's log, token and health"
    [ "$client" = spring ] || return
    repair_check_url
    problem=$(print_check_problem)
    return
  fi

  if may_change_instance; then
    if [ "$client" = spring ]; then review_registration; fi
  elif [ -z "$own_ids" ]; then
    return
  fi

  passing=yes
  if has_spring_heartbeat; then
    # The protocol may have changed with the restart.
    rm -f "$markers.http.$port" "$markers.other.$port"
    ping_instance 3
  fi
}

# --- The liveness probe

# Fails only if the agent has lost an instance, so that neither an outage nor load restarts an application.
check_liveness() {
  list_instances || return 0
  select_own_instances
  if has_no_instance; then check_missing_instances; fi

  for instance in $instances; do
    parse_instance "$instance"
    if has_spring_heartbeat; then
      report_responsiveness &
    elif [ "$client" = spring ]; then
      # The startup probe may have passed just before Spring registered the broken URL again.
      { list_checks && has_failing_check && repair_check_url; } &
    fi
  done
  wait
}

has_no_instance() {
  response_has '^X-Consul-Results-Filtered-By-ACLs: true' && return 1
  response_has '^{}$' && return
  [ "$owns_port" ] && [ -z "$instances" ]
}

# If another pod has the ID now, a restart would only take it back, and that pod would restart next.
check_missing_instances() {
  lost_id=''
  # shellcheck disable=SC2013
  for id in $(cat "$markers".ids.* 2>/dev/null); do
    if ! request GET "agent/service/$id"; then
      response_has '^HTTP/1.. 404' || return
      lost_id=$id
    elif ! response_has "\"Address\": *\"$POD_IP\""; then
      warning="warning: callers cannot find this pod, because another one on its node also registers as $id."
      warning="$warning To fix this, $unique_id_hint"
      echo "$warning" >&2
      if is_new_warning replaced; then write_to_container_log "$warning"; fi
      return
    fi
  done

  [ -z "$lost_id" ] || fail "the Consul agent has no instance $lost_id any more. A restart registers it again"
}

# Spring sends heartbeats from a thread of its own, even if every request thread is stuck. A slow instance gets a second
# check, which at first passes and only informs the other instances. It exists only meanwhile, because an agent restart
# makes a new check critical.
report_responsiveness() {
  [ ! -e "$markers.other.$port" ] && list_checks || return
  is_reported=''
  if response_has "unresponsive:$id"; then is_reported=yes; fi

  ping_instance 2
  # A port that has never responded might not do so after a hang either.
  if [ "$outcome" = response ] || [ ! -e "$markers.http.$port" ]; then
    if [ "$is_reported" ]; then request PUT "agent/check/deregister/unresponsive:$id"; fi
    return
  fi

  [ "$is_reported" ] || register_check unresponsive "No response to HTTP requests" '"TTL":"72h","Status":"passing"'
  if [ "$outcome" = closed ] || { is_hung && is_slow_minority; }; then
    request PUT "agent/check/fail/unresponsive:$id"
  else
    request PUT "agent/check/pass/unresponsive:$id?note=Not+hidden:+it+is+only+slow,+or+too+few+other+instances+respond"
  fi
}

is_hung() {
  # In older manifests, the kubelet counts a probe that takes 20 s as failed.
  has_elapsed 7 && return 1
  ping_instance 8
  [ "$outcome" != response ]
}

# Whether at most half of the instances that no other check hides are slow. Overload slows all of them, and hiding some
# would make it worse. Each reports before it reads, so two instances cannot each rely on the other.
is_slow_minority() {
  request GET "health/service/$name?consistent" || return

  running=$(printf %s "$response" | tr -d ' \n' |
    sed -e 's/"CheckID":"unresponsive:[^"]*","Name":"[^"]*","Status"/"IsSlow"/g' -e 's/{"Node":{/\n/g' |
    grep -vE '"Status":"(critical|warning)"')
  slow_count=$(printf '%s\n' "$running" | grep -c '"IsSlow"')
  running_count=$(printf '%s\n' "$running" | grep -c '"Checks"')

  [ "$slow_count" -gt 0 ] && [ $((2 * slow_count)) -le "$running_count" ]
}

# --- The preStop hook

# A heartbeat could undo a deregistration. Status 403 is for an instance of the address's previous owner.
enable_maintenance() {
  list_instances || return 1
  select_own_instances
  for instance in $instances; do
    parse_instance "$instance"
    request PUT "agent/service/maintenance/$id?enable=true" || response_has '^HTTP/1.. 40[34]' || return 1
  done
}

drain() {
  # On a saturated node, every attempt would end before the response.
  request_seconds=8
  until enable_maintenance; do
    has_elapsed 10 && fail "cannot drain: the Consul agent at $agent_host:$agent_port is unavailable"
    sleep 1
  done
  # Callers keep a DNS response for 5 s, and Spring's load balancer a lookup for 2 s.
  sleep 10
}

[ "$1" = wait ] || : "${POD_IP:?must be set from status.podIP}"

case $1 in
wait) wait_for_agent ;;
startup) check_startup ;;
liveness) check_liveness ;;
drain) drain ;;
*) fail "unknown action $1: use wait, startup, liveness or drain" ;;
esac
