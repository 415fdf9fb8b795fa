# shellcheck shell=sh
# pod-hook.sh wait|startup|liveness|drain: the init container, the probes and the preStop hook of an application. They
# act on the instances that the node's agent has for the pod's address. Application images often lack curl and jq, so
# this needs only bash or nc. Kubernetes rewrites two consecutive dollar signs.
agent_host=${CONFIG_SERVICE_HOST:?} agent_port=${CONFIG_SERVICE_PORT:?}
started_at=$(date +%s)
discovery=spring.cloud.consul.discovery
expiry_field="\"DeregisterCriticalServiceAfter\":\"${SPRING_CLOUD_CONSUL_DISCOVERY_HEALTHCHECKCRITICALTIMEOUT:-72h}\""

# A pod's containers share /dev/shm, which is always writable and outlasts their restarts. Empty files there record:
#   owned.PORT  a container has registered this port and listened on it itself
#   http.PORT   the port has responded to HTTP
#   warned.PORT the startup probe has reported a risky registration
markers=${CONSUL_POD_HOOK_STATE:-/dev/shm}/consul-hook.${POD_IP:-}

fail() {
  echo "$1" >&2
  exit 1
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

# exchange HOST PORT SECONDS HEAD [BODY]: prints the response. A status of 124 or more is a timeout.
exchange() {
  if command -v bash >/dev/null; then
    # shellcheck disable=SC2016
    printf '%s\r\n\r\n%s' "$4" "${5:-}" |
      timeout "$3" bash -c 'exec 3<>"/dev/tcp/$0/$1" && cat >&3 && exec cat <&3' "$1" "$2"
    return
  fi

  # Some versions of nc close their half of the connection at the end of their input, which cancels the request, and
  # some apply -w only to connecting. BusyBox's timeout would leave a zombie behind for each request.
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
    # Bash reads ~/.bashrc if its input is a socket.
    # shellcheck disable=SC2016
    timeout 3 bash --norc -c ': <"/dev/tcp/$0/$1"' "$POD_IP" "$1" 2>/dev/null
  else
    nc -z -w 2 "$POD_IP" "$1" 2>/dev/null && return
    # The smaller of BusyBox's two versions has no -z.
    nc -w 2 "$POD_IP" "$1" -e true 2>/dev/null
  fi
}

# ping_instance SECONDS: sets reply. Any status shows that a request thread is free. The path runs no health indicator.
ping_instance() {
  head=$(printf 'GET /actuator/health/ping HTTP/1.0\r\nHost: %s\r\nUser-Agent: consul-pod-hook' "$POD_IP")
  reply=$(exchange "$POD_IP" "$port" "$1" "$head" 2>/dev/null)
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

# Our instance ID ends in server.port. Any other port may have a protocol that never responds to HTTP.
is_http_port() {
  case $id in *-"$port") return 0 ;; esac
  [ -e "$markers.http.$port" ]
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
    if is_own_instance; then instances="$instances $instance"; fi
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
    request GET "agent/checks?filter=ServiceID==%22$id%22+and+Type==ttl+and+Status!=critical"
    check_ids=$(print_field CheckID)
  fi
  for check_id in $check_ids; do request PUT "agent/check/fail/$check_id?note=The+port+is+closed"; done
}

# Undoes what the hooks did before a restart. Sets response to the instance's health, and succeeds if it passes.
resume_instance() {
  request GET "agent/health/service/id/$id" && return
  health=$response

  case $health in *_service_maintenance*) request PUT "agent/service/maintenance/$id?enable=false" ;; esac
  for check_id in "unresponsive:$id" "listening:$id"; do
    case $health in *"$check_id"*) request PUT "agent/check/deregister/$check_id" ;; esac
  done
  [ "$response" = "$health" ] || request GET "agent/health/service/id/$id" || return
  response_has '^HTTP/1.. 200'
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
  request PUT agent/check/register "$(printf '{"ID":"service:%s","ServiceID":"%s","Name":"%s","HTTP":"%s",%s,%s}' \
    "$id" "$id" "Service '$name' check" "$url" '"TLSSkipVerify":true,"Interval":"2s"' "$expiry_field")"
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

add_port_check() {
  request PUT agent/check/register "$(printf '{"ID":"listening:%s","ServiceID":"%s","TCP":"%s",%s,%s}' \
    "$id" "$id" "$POD_IP:$port" '"Name":"The port is open","Interval":"1s","Status":"passing"' "$expiry_field")"
}

# Adds to warnings what may later go wrong with a passing Spring instance, whose health is in response.
review_registration() {
  found=''
  if property=$(print_missing_check_cause); then
    add_port_check
    found="$id does not check the health of this pod, so only its port is checked. Remove $discovery.$property. "
  fi
  if ! has_unique_id; then
    found="${found}Every pod registers as $id, so pods on one node replace each other."
    found="$found Remove $discovery.instance-id, which is probably set in KV. "
  fi
  if [ -z "$found" ] || ! may_change_instance; then return; fi

  warnings=$warnings$found
  if [ ! -e "$markers.warned.$port" ] && touch "$markers.warned.$port" 2>/dev/null; then has_new_warning=yes; fi
}

# Callers do find such a pod, so it must start. But the kubelet shows a probe's output only if it fails, so it fails once.
report_warnings() {
  [ "$warnings" ] || return 0
  echo "warning: $warnings" >&2
  [ "$has_new_warning" ] || return 0

  # The kubelet limits the rate of a pod's events, so this also goes to the container's log.
  # shellcheck disable=SC3013
  if [ "${KUBERNETES_SERVICE_HOST:-}" ] && [ /proc/1/ns/mnt -ef /proc/self/ns/mnt ]; then
    echo "consul-pod-hook: warning: $warnings" 2>/dev/null >>/proc/1/fd/2
  fi
  exit 1
}

# Whether a URL may be that of a host port.
is_on_node() {
  case $1 in *://localhost* | *://127.0.0.1:* | *://"${HOST_IP:-localhost}":*) return 0 ;; esac
  return 1
}

# Prints why a Spring instance, whose health is in response, does not pass.
print_check_problem() {
  if has_spring_heartbeat && ! response_has '"Output": *"\(HTTP GET\|Get\) '; then
    echo "$id sends no passing heartbeat. Check its health and $discovery.heartbeat.actuator-health-group." \
      "Before Spring Cloud Consul 3.1.3, use springDiscovery: http-check"
  else
    result=$(printf '%s\n' "$response" | grep -o 'HTTP GET [^ ]*: [0-9]*' | head -n 1)
    echo "the check of $id fails (${result:-no response}). Check its health, management.server.address," \
      "$discovery.health-check-url, $discovery.management-port and $discovery.scheme." \
      "If management.endpoints does not expose health without a login, or spring.mvc.servlet.path or" \
      "spring.webflux.base-path moves it, set SPRING_CLOUD_CONSUL_DISCOVERY_HEALTHCHECKPATH in the container"
  fi
}

print_missing_problem() {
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

  if [ -z "$own_ids" ] && ! may_change_instance; then return; fi

  passing=yes
  if [ "$client" = spring ]; then review_registration; fi
  if has_spring_heartbeat && ! is_http_port; then
    ping_instance 3
    if [ "$reply" ]; then touch "$markers.http.$port" 2>/dev/null; fi
  fi
}

# --- The liveness probe

# Fails only if the agent reports that it has no instance, so that neither an outage nor load restarts an application.
check_liveness() {
  list_instances || return 0
  select_own_instances
  if has_lost_registration; then
    fail "the Consul agent has no instance of this container at $POD_IP. A restart registers it again"
  fi

  for instance in $instances; do
    parse_instance "$instance"
    if has_spring_heartbeat; then
      report_responsiveness &
    elif [ "$client" = spring ]; then
      # The startup probe may have passed just before Spring registered the broken URL again.
      { request GET "agent/health/service/id/$id" || repair_check_url; } &
    fi
  done
  wait
}

has_lost_registration() {
  response_has '^X-Consul-Results-Filtered-By-ACLs: true' && return 1
  response_has '^{}$' && return
  [ "$owns_port" ] && [ -z "$instances" ]
}

# Spring sends heartbeats from a thread of its own, even if every request thread is stuck. The instance then gets a
# second, critical check. It exists only meanwhile, because an agent restart makes a new check critical.
report_responsiveness() {
  request GET "agent/health/service/id/$id"
  is_reported=''
  if response_has "unresponsive:$id"; then is_reported=yes; fi
  # The kubelet counts a probe that takes 20 s as failed.
  has_elapsed 6 && return

  # The timeout of Spring's default check.
  ping_instance 10
  status=$?

  if [ "$reply" ]; then
    touch "$markers.http.$port" 2>/dev/null
    if [ "$is_reported" ]; then request PUT "agent/check/deregister/unresponsive:$id"; fi
    return
  fi

  if [ "$is_reported" ] || ! is_http_port; then return; fi
  if [ "$status" -ge 124 ] || ! is_listening "$port"; then
    request PUT agent/check/register "$(printf '{"ID":"unresponsive:%s","ServiceID":"%s","TTL":"72h","Name":"%s"}' \
      "$id" "$id" "No response to HTTP requests")"
  fi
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
