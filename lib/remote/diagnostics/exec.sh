# shellcheck shell=sh
# Runs a user's command at most once, and holds its output until the caller has read it. Arguments and output may be
# secret, so this script must run through exchange.sh.
#   exec.sh run ID BYTES SECONDS COMMAND...   runs COMMAND with the file ./stdin as its input, in a copy of ./files
#   exec.sh stop ID BYTES                     stops COMMAND, or keeps it from starting
#   exec.sh read ID BYTES FILE OFFSET         prints BYTES of an output file in base64
#   exec.sh remove ID                         removes the output
# `run` and `stop` print a report. Its first line is `exit CODE`, `timeout`, `stopped`, `disk-full` or `absent`. Then:
#   stdout SIZE DATA      DATA is the first BYTES in base64
#   stderr SIZE DATA
#   file SIZE NAME        for each file in the command's working directory; NAME is in base64
#   removed               if the report holds everything, so that `remove` is not needed

# Prefer a disk: /run is small, and memory is Consul's.
for parent in "${TMPDIR:-/var/tmp}" /tmp /dev/shm; do
  # BusyBox's `test -w` reads only the mode, and so overlooks a read-only file system.
  if touch "$parent/.consul-probe.$$" 2>/dev/null; then rm -f "$parent/.consul-probe.$$" && break; fi
done
# The disk may have filled up, or have been freed, since an earlier step.
for earlier in /var/tmp /tmp /dev/shm; do [ ! -d "$earlier/consul-exec-$2" ] || parent=$earlier; done
step=$1 directory=$parent/consul-exec-$2 bytes=${3:-0}

encode() { base64 | tr -d '\n'; }
get_size() { wc -c <"$1" | tr -d ' '; }
print_slice() { tail -c "+$(($2 + 1))" "$directory/$1" | head -c "$bytes" | encode; }

print_report() {
  cat "$directory/result"
  for stream in stdout stderr; do
    printf '%s %s ' "$stream" "$(get_size "$directory/$stream")"
    print_slice "$stream" 0
    echo
  done

  (cd "$directory/files" && find . -type f) | while IFS= read -r file; do
    echo "file $(get_size "$directory/files/$file") $(printf %s "${file#./}" | encode)"
  done
}

is_report_complete() {
  [ "$(get_size "$directory/stdout")" -le "$bytes" ] && [ "$(get_size "$directory/stderr")" -le "$bytes" ] &&
    [ -z "$(find "$directory/files" -type f)" ]
}

# supervise PID SECONDS: waits for the command, and sets `reason` if it had to stop it. Polls instead of starting a
# timer, because PID 1 of a pod is Consul, which does not reap orphans.
supervise() {
  deadline=$(($(date +%s) + $2))
  reason=

  while kill -0 "$1" 2>/dev/null; do
    now=$(date +%s)
    if [ -n "$reason" ]; then
      [ "$now" -le "$deadline" ] || kill -KILL "$1" 2>/dev/null || :
    elif [ -e "$directory/stop" ] || [ "$now" -gt "$deadline" ]; then
      if [ -e "$directory/stop" ]; then reason=stopped; else reason=timeout; fi
      kill -TERM "$1" 2>/dev/null || :
      deadline=$((now + 5))
    fi
    sleep 0.1 || :
  done
}

# Consul ignores write errors on its output, so a full disk would truncate it silently.
has_free_space() { head -c 65536 /dev/zero 2>/dev/null >"$directory/probe" && rm "$directory/probe"; }

run_command() {
  seconds=$1
  shift

  mv stdin files "$directory"
  cd "$directory/files" || exit 1
  "$@" <../stdin >../stdout 2>../stderr &
  pid=$!

  supervise "$pid" "$seconds"
  code=0
  wait "$pid" || code=$?
  cd /

  if ! has_free_space; then
    reason=disk-full
    rm -rf "$directory/probe" "$directory/files" && mkdir "$directory/files"
    : >"$directory/stdout"
  fi
  echo "${reason:-exit $code}" >"$directory/result.new"
  mv "$directory/result.new" "$directory/result"
}

case $step in
  run)
    # The timeout must still apply if the caller is killed or disconnected.
    trap '' HUP INT
    find "$parent" -maxdepth 1 -name 'consul-exec-*' -mmin +120 -exec rm -rf {} + 2>/dev/null || :

    # This fails if the command has run already, or if `stop` arrived first.
    mkdir "$directory"
    shift 3
    run_command "$@"

    # After a `stop`, that step reports.
    [ ! -e "$directory/stop" ] || exit 0
    print_report
    if is_report_complete; then rm -rf "$directory" && echo removed; fi
    ;;
  stop)
    if mkdir "$directory" 2>/dev/null; then echo absent && exit 0; fi

    : >"$directory/stop"
    deadline=$(($(date +%s) + 15))
    until [ -e "$directory/result" ]; do
      if [ "$(date +%s)" -gt "$deadline" ]; then echo absent && exit 0; fi
      sleep 0.1
    done
    print_report
    ;;
  read)
    # The touch keeps a slow download from being removed as abandoned.
    touch -c "$directory"
    print_slice "$4" "$5"
    ;;
  remove) rm -rf "$directory" ;;
esac
