#!/bin/sh
# watchdog.sh NODE DATA_DIRECTORY SECRETS_FILE MARKER: stops a server that cannot store the Raft log. Such a server
# keeps answering heartbeats, so it would serve its frozen catalog to every stale read (docs/contributing/assumptions/consul.md).
#
# It acts only if a majority of the voters, not counting this one, is alive and has every entry that this one has. So it
# never stops a server that the others depend on, even if all disks fill together. The exception is a sealed write-ahead
# log (WAL), which only a restart reopens: that server is restarted once its disk has room.
#
# MARKER holds the cause, for quorum.sh. The platform does not start Consul until this script has removed it.
# Requires CONSUL_HTTP_ADDR. Runs as Consul's user, because root may use disk blocks that Consul cannot.
# @include host/shared/json.sh
node=$1 data_dir=$2 secrets_file=$3 marker=$4
probe_result=$marker.probe
poll_seconds=3
# The WAL allocates a whole segment at once.
segment_kib=65536

log() { echo "consul-watchdog: $*"; }

# Sets `now`, which is not affected by changes of the system time.
read_clock() { IFS=. read -r now _ </proc/uptime; }

# request PATH: prints what arrives within 3 s. The token goes through stdin to stay out of `ps`.
request() {
  printf 'header = "X-Consul-Token: %s"\n' "$token" |
    curl -K - -s --noproxy '*' --max-time 3 "$CONSUL_HTTP_ADDR/v1/$1"
}

# query PATH ROWS COLUMN...: accepts any status, because autopilot returns 429 with a valid body.
query() {
  response=$(request "$1")
  shift
  case $response in '{'*) printf '%s' "$response" | json_rows "$@" ;; *) return 1 ;; esac
}

# write_test_file KIB [FREE_KIB]: prints the state of the disk. It is also full if less than FREE_KIB remain.
write_test_file() {
  error=$(LC_ALL=C dd if=/dev/zero of="$data_dir/watchdog-probe" bs=1024 count="$1" conv=fsync 2>&1) && error=
  if [ -z "$error" ] && [ $# -eq 2 ]; then
    error=$(df -Pk "$data_dir/." | awk -v needed="$2" 'NR == 2 && $4 < needed { print "No space" }')
  fi
  rm -f "$data_dir/watchdog-probe" 2>/dev/null
  case $error in
    '') echo ok ;;
    *'No space'* | *[Qq]uota*) echo disk-full ;;
    *Read-only*) echo disk-read-only ;;
    *) echo disk-error ;;
  esac
}

# probe_disk KIB [FREE_KIB]: sets `disk`. A write to a hung disk cannot be killed, so it runs in the background, one at
# a time.
probe_disk() {
  if [ ! -e "$probe_result" ]; then
    : >"$probe_result"
    write_test_file "$@" >>"$probe_result" &
  fi

  disk="disk-hung"
  for pause in 0.1 0.4 1.5; do
    sleep "$pause"
    if [ -s "$probe_result" ]; then
      read -r disk <"$probe_result"
      rm -f "$probe_result"
      return
    fi
  done
}

# Sets own_index, is_leader, and quorum_index: the highest index that a majority of the voters has stored without this
# server, or 0 if too few are alive. A stale query works even if this server has lost track of the leader.
read_cluster() {
  if ! servers=$(query 'operator/autopilot/health?stale' 'Servers.*' LastIndex Voter SerfStatus Leader Name); then
    # The token may have been rotated.
    token=
    return 1
  fi

  # shellcheck disable=SC2046 # Three words.
  set -- $(printf '%s\n' "$servers" | sort -rn | awk -F '\t' -v node="$node" '
    $2 == "true" { voters++ }
    $5 == node { own = $1; leader = $4; next }
    $2 == "true" && $3 == "alive" { stored[++others] = $1 }
    END {
      majority = int(voters / 2) + 1
      print (own ? own : 0), (leader == "true"), (others < majority ? 0 : stored[majority])
    }')
  own_index=$1 is_leader=$2 quorum_index=$3
}

# Replaces own_index with Raft's own value, because autopilot keeps the previous one if it cannot reach a server.
read_raft() {
  stats=$(query agent/self Stats.raft last_log_index last_snapshot_index commit_index applied_index) || return 1
  # shellcheck disable=SC2086 # Four numbers.
  set -- $stats
  [ $# -eq 4 ] || return 1
  own_index=$(($1 > $2 ? $1 : $2)) unapplied=$(($3 - $4))
}

# A snapshot from the leader is a directory TERM-INDEX-TIME, with the suffix .tmp until it is complete. A failed attempt
# is repeated under a new name, forever if the snapshot does not fit on the disk, so only two attempts count.
is_installing_snapshot() {
  for path in "$data_dir"/raft/snapshots/*-*-*; do
    name=${path##*/} name=${name%.tmp} index=${name#*-} index=${index%-*}
    [ "$index" -gt "$own_index" ] 2>/dev/null || continue

    [ "$name" = "$last_snapshot" ] || snapshot_attempts=$((snapshot_attempts + 1))
    last_snapshot=$name
    [ "$snapshot_attempts" -le 2 ]
    return
  done
  return 1
}

# Whether the others could continue without this server, and it is not visibly catching up with them.
is_blocked() {
  read_cluster && [ "$quorum_index" -gt 0 ] || return 1

  # A leader steps down if a write fails, but not if it hangs. Then nobody gets ahead of it.
  if [ "$is_leader" = 1 ] && [ "$quorum_index" -eq "$own_index" ]; then
    probe_disk 4
    [ "$disk" = disk-hung ]
    return
  fi

  [ "$quorum_index" -gt "$own_index" ] && read_raft && [ "$quorum_index" -gt "$own_index" ] || return 1

  probe_disk 4 ${sealed_index:+"$segment_kib"}
  [ "$disk" != ok ] || { [ "$unapplied" -le 0 ] && ! is_installing_snapshot; }
}

# Without a write error as evidence, wait longer than the 10 s after which a leader retries a follower that was down.
is_stuck() {
  case $disk in
    ok | disk-hung) [ $((now - blocked_since)) -ge 15 ] ;;
    *) [ $((now - blocked_since)) -ge 5 ] ;;
  esac
}

# Takes one polling interval. Sets sealed_index if Raft logs that the WAL is sealed, which no other API reports. Text
# from a client cannot pass for the module's name, because its quotes are escaped.
watch_raft_errors() {
  sleep "$poll_seconds" &
  if request 'agent/monitor?loglevel=error&logjson' | grep -q '"@module":"[a-z.]*raft".*segment is sealed'; then
    read_raft && sealed_index=$own_index
  fi
  wait $!
}

# Such a server stores nothing, so its restart costs no quorum. It still serves reads, so it is restarted only once for
# each index.
reopen_sealed_log() {
  [ -n "$sealed_index" ] && read_raft || return 0
  if [ "$own_index" != "$sealed_index" ] || [ "$own_index" = "$(cat "$marker.sealed" 2>/dev/null)" ]; then
    sealed_index=
    return 0
  fi

  probe_disk 4096 "$segment_kib"
  [ "$disk" = ok ] || return 0

  log "the Raft log is sealed after entry $own_index, and $data_dir has room again; restarting Consul"
  echo "$own_index" >"$marker.sealed"
  stop_consul
}

wait_until_stuck() {
  token='' last_index='' own_index='' has_advanced='' sealed_index=''
  last_snapshot='' snapshot_attempts=0 blocked_since=''
  while :; do
    [ -n "$token" ] || token=$(json_rows . acl.tokens.initial_management <"$secrets_file")
    # A log monitor slows down Consul's logging, so a server that is storing entries gets none.
    if [ -n "$has_advanced" ]; then sleep "$poll_seconds"; else watch_raft_errors; fi
    reopen_sealed_log

    read_clock
    if is_blocked; then
      [ -n "$blocked_since" ] && [ "$own_index" = "$last_index" ] || blocked_since=$now
      if is_stuck; then return 0; fi
    else
      blocked_since=
    fi

    has_advanced=
    [ "$own_index" = "$last_index" ] || has_advanced=yes snapshot_attempts=0
    last_index=$own_index
  done
}

# SIGTERM makes the agents switch servers at once, and Consul does not leave the cluster. A hung disk blocks the rest
# of the shutdown. SIGKILL cannot follow, because it is ignored if Consul is PID 1.
stop_consul() {
  pid=${CONSUL_PID:-$(pgrep -o -x -u consul consul)}
  kill -s TERM "$pid"
  sleep 2
  kill -s QUIT "$pid" 2>/dev/null
}

# If the disk accepts writes, the cause is unknown and a restart may not fix it. Each attempt then serves old data for a
# while, so the attempts after the first are rare. The time of the last one is stored, because it outlives a container.
delay_repeated_restart() {
  read_clock
  previous=$(cat "$marker.restarted" 2>/dev/null) || previous=
  if [ -n "$previous" ] && [ $((now - previous)) -lt 600 ]; then
    log "a restart did not help; trying again in 5 minutes. Check Consul's log for errors from Raft"
    sleep 300
    read_clock
  fi
  echo "$now" >"$marker.restarted"
}

# Fails if an operator has removed the marker. Consul then starts despite the disk, and must be watched again.
wait_until_disk_works() {
  probe_disk 4096 "$segment_kib"
  if [ "$disk" = ok ] && [ "$(cat "$marker")" = stuck ]; then delay_repeated_restart; fi

  reported=
  while [ "$disk" != ok ]; do
    [ -e "$marker" ] || return 1
    echo "$disk" >"$marker"
    [ "$disk" = "$reported" ] || log "$disk: Consul stays stopped until $data_dir accepts writes and has 68 MiB free"
    reported=$disk
    sleep "$poll_seconds"
    probe_disk 4096 "$segment_kib"
  done
  return 0
}

find_json_parser || exit 1
rm -f "$probe_result"

while :; do
  if [ -e "$marker" ] && wait_until_disk_works; then
    log "$data_dir accepts writes; starting Consul"
    rm -f "$marker"
  fi

  wait_until_stuck
  cause=$disk
  [ "$cause" != ok ] || cause=stuck
  log "$cause: this server has stored no Raft entry after $own_index for $((now - blocked_since)) s;" \
    "stopping Consul so that it serves no outdated data. The other servers have quorum"
  echo "$cause" >"$marker"
  stop_consul
done
