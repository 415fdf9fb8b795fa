# shellcheck shell=sh
# Consul's own restore, on the leader. WORK is a directory that belongs to one run of the command.
#   restore.sh record WORK            records the ACL objects, before the command reads them
#   restore.sh apply WORK SAFETY_FILE takes a safety snapshot, restores WORK/saved.snap, and sends WORK/requests. Prints
#                                     `acls-changed` instead if those requests are outdated
#   restore.sh resume PARENT          waits for the `apply` of a killed command, and does what it left undone
# The files in WORK are secret. The output is not.
# @include host/shared/json.sh
# @include snapshots/save.sh
export API_SECONDS=60
tab=$(printf '\t')

# record_acls NAME: lists the tokens in WORK/NAME.tokens, and all other ACL objects in WORK/NAME.rules.
record_acls() {
  # A cluster that is being migrated may have no ACLs yet.
  case $(api_request GET acl/policies) in *' 401') : >"$work/$1.rules" && : >"$work/$1.tokens" && return ;; esac
  for kind in policies roles auth-methods binding-rules; do api_call GET "acl/$kind?consistent"; done >"$work/$1.rules"
  api_rows 'acl/tokens?consistent' '*' AccessorID @json >"$work/$1.tokens"
}

# send METHOD PATH [FILE]: sets `response`. Waits for a leader. If the server's own token is denied, as it can be right
# after the restore, tries those in WORK/tokens.
send() {
  for _ in $(seq 120); do
    for token in "$(cat "$CONSUL_HTTP_TOKEN_FILE")" $(cat "$work/tokens" 2>/dev/null); do
      printf %s "$token" >"$work/caller"
      response=$(CONSUL_HTTP_TOKEN_FILE=$work/caller api_request "$@") || response=' 000'
      case $response in *' 403') ;; *) break ;; esac
    done
    case $response in
      *' 200') return ;;
      *' 000' | *leader* | *EOF* | *'Not ready'*) sleep 1 ;;
      *) return ;;
    esac
  done
}

# A new leader creates the token in its configuration by itself, with all permissions and another accessor ID.
overwrite_token() {
  json_rows . SecretID <"$work/body" >"$work/caller"
  accessor=$(CONSUL_HTTP_TOKEN_FILE=$work/caller api_rows 'acl/token/self?consistent' . AccessorID) || return 0
  sed 's/"AccessorID":"[^"]*",//' "$work/body" >"$work/update"
  send PUT "acl/token/$accessor" "$work/update"
}

# reconcile ACTION: sends WORK/requests, which has a method, a path and a body on each line. WORK/sent has a line for
# each request that was sent. Repeating those would bring back a token that someone has deleted since.
reconcile() {
  : >>"$work/sent"
  tail -n "+$(($(wc -l <"$work/sent") + 1))" "$work/requests" >"$work/remaining"
  while IFS=$tab read -r method path body; do
    printf %s "$body" >"$work/body"
    # The command that resumes has a lock of its own.
    case "$1 $body" in
      'resume '*'"Key":"consul-operation/'*) response=' 200' ;;
      *) send "$method" "$path" "$work/body" ;;
    esac
    case "$path $response" in 'acl/token '*'already in use'*) overwrite_token ;; esac
    case $response in
      *' 200' | *' 404' | *'already exists'* | *'not found'*) ;;
      *) echo "rejected $method $path: status ${response##* }" ;;
    esac
    echo >>"$work/sent"
  done <"$work/remaining"
}

# get_stage: prints this run's stage according to the restore record, `written` if it has none, or `absent`.
get_stage() {
  send GET 'kv/consul-snapshot/restore?raw&consistent'
  case $response in
    *"${work##*/}"*'"stage":"starting"'*) echo starting ;;
    *"${work##*/}"*'"stage":"reconciling"'*) echo reconciling ;;
    *"${work##*/}"*) echo written ;;
    *' 200' | *' 404') echo absent ;;
    *) fail "cannot read the restore record: status ${response##* }" ;;
  esac
}

# subtract FILE OTHER: prints the lines of FILE that OTHER lacks. Not every BusyBox has comm.
subtract() { awk 'FILENAME == ARGV[1] { seen[$0]; next } !($0 in seen)' "$2" "$1"; }

# WORK/requests has the tokens as they were at `record`. This repeats the changes between then and `apply`.
replay_tokens() {
  for name in captured applied; do cut -f 1 "$work/$name.tokens" >"$work/$name.ids"; done
  for accessor in $(subtract "$work/captured.ids" "$work/applied.ids"); do
    response=$(api_request DELETE "acl/token/$accessor")
    case $response in *' 200' | *'not found'* | *' 404') ;; *) fail "cannot revoke token $accessor: $response" ;; esac
  done

  subtract "$work/applied.tokens" "$work/captured.tokens" >"$work/changed"
  while IFS=$tab read -r accessor token; do
    # A policy or role that was created again has a new ID, so only its name is kept.
    printf %s "$token" | sed 's/{"ID": *"[^"]*", */{/g' >"$work/token"
    case $(api_request GET "acl/token/$accessor?consistent") in
      *' 200') path=acl/token/$accessor ;;
      *) path=acl/token ;;
    esac
    # Only a login can create a token that belongs to an auth method.
    api_call PUT "$path" "$work/token" >/dev/null 2>&1 || echo "lost-token $accessor"
  done <"$work/changed"
}

case $1 in
  record)
    work=$2
    record_acls captured
    ;;
  apply)
    work=$2
    # Continue if the command that started this is killed.
    trap '' HUP INT PIPE
    echo "$$" >"$work/pid"
    trap 'rm -f "$work/pid"' EXIT

    save_snapshot "$3"
    record_acls applied
    cmp -s "$work/captured.rules" "$work/applied.rules" || { rm "$3" && echo acls-changed && exit; }

    : >"$work/started"
    result=$(request_snapshot -T "$work/saved.snap" -w ' %{http_code}' | tr '\n' ' ')
    # The response can be lost in an election. The restore has taken effect if it has replaced the record.
    stage=$(get_stage)
    [ "$stage" != starting ] || fail "Consul did not restore the snapshot: $result"

    # Nothing may be written to a closed pipe before the end.
    reconcile apply >"$work/output"
    replay_tokens >>"$work/output"
    cat "$work/output" || :
    rm -rf "$work"
    ;;
  resume)
    for work in "$2"/restore-*; do
      # After a reboot, the ID may belong to another process.
      while pid=$(cat "$work/pid" 2>/dev/null) && ps_line=$(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline"); do
        case $ps_line in *"$work"*) sleep 1 ;; *) break ;; esac
      done
      if [ -e "$work/started" ]; then
        stage=$(get_stage)
        case $stage in reconciling) reconcile resume ;; esac
        case $stage in reconciling | written) replay_tokens ;; esac
      fi
      rm -rf "$work"
    done
    ;;
esac
