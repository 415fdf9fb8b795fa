# shellcheck shell=sh
# Runs a throwaway Consul on a server, for an operator whose machine has no Consul binary.
#   sandbox.sh run DIRECTORY KIB ADDRESS INPUT  starts Consul with INPUT/config, if that much memory is available, and
#                                               loads DIRECTORY/saved.snap. Runs until that file is removed
#   sandbox.sh wait DIRECTORY                   returns once the snapshot is loaded
# @include snapshots/save.sh
directory=$2
limit_seconds=1800

# Prints how much memory this process can use without taking it from the server. In a pod, the container's limit counts.
available_memory_kib() {
  cgroup=/sys/fs/cgroup
  limit=$(cat $cgroup/memory.max $cgroup/memory/memory.limit_in_bytes 2>/dev/null | head -n 1)
  used=$(cat $cgroup/memory.stat $cgroup/memory/memory.stat 2>/dev/null | awk '$1 ~ /^(anon|rss)$/ { print $2; exit }')
  awk -v limit="$limit" -v used="$used" '$1 == "MemAvailable:" {
    room = limit ~ /^[0-9]+$/ ? (limit - used) / 1024 : $2
    printf "%.0f\n", (room < $2 ? room : $2)
  }' /proc/meminfo
}

case $1 in
  run)
    trap 'rm -rf "$directory"' EXIT
    available=$(available_memory_kib)
    [ "$available" -ge "$3" ] || fail "not enough memory: $3 KiB needed, $available KiB available"

    cp "$5/config" "$directory/config.json"
    env -i PATH="$PATH" TMPDIR="$directory" consul agent -config-file "$directory/config.json" >"$directory/log" 2>&1 &
    pid=$!
    trap 'kill -KILL "$pid" 2>/dev/null || :; wait; rm -rf "$directory"' EXIT
    trap exit HUP INT TERM
    # If memory runs out after all, the kernel must kill this Consul and not the server.
    echo 1000 2>/dev/null >"/proc/$pid/oom_score_adj" || :

    export CONSUL_HTTP_ADDR="$4" CONSUL_HTTP_TOKEN_FILE="$5/token" CONSUL_CACERT=
    for _ in $(seq "$limit_seconds"); do
      [ -e "$directory/saved.snap" ] || exit 0
      kill -0 "$pid" 2>/dev/null || fail "the throwaway Consul ended: $(tail -n 1 "$directory/log")"

      if [ ! -e "$directory/loaded" ] && api_call GET 'acl/token/self?consistent' >/dev/null 2>&1; then
        # The snapshot holds secrets, so it must not go to another program that has taken the port.
        agent=$(api_call GET agent/self)
        printf '%s' "$agent" | grep -Ff "$5/node-id" >/dev/null || fail "another program is listening on $4. Try again"

        response=$(request_snapshot -T "$directory/saved.snap" -w ' %{http_code}' | tr '\n' ' ')
        [ "$response" = ' 200' ] || fail "Consul cannot restore the snapshot: $response"
        : >"$directory/loaded"
      fi
      sleep 1
    done
    ;;
  wait)
    while [ -d "$directory" ] && [ ! -e "$directory/loaded" ]; do sleep 1; done
    [ -e "$directory/loaded" ] || fail "the throwaway Consul has ended"
    ;;
esac
