# shellcheck shell=sh
# The steps of a restore that run on the leader. WORK is a directory that belongs to one run of the command.
#   restore.sh capture WORK           records the ACLs, takes the snapshot WORK/live.snap, and prints its size
#   restore.sh apply WORK SAFETY_FILE takes a safety snapshot, and restores WORK/merged.snap. Prints `acls-changed`
#                                     instead if it has outdated ACL objects that cannot be corrected afterwards
#   restore.sh resume PARENT          waits for the `apply` of a killed command, and does what it left undone
# The files in WORK are secret. The output is not.
# @include scripts/json.sh
# @include snapshots/save.sh
export API_SECONDS=60 LC_ALL=C
tab=$(printf '\t')

# record_acls NAME: lists the tokens in WORK/NAME.tokens, and all other ACL objects in WORK/NAME.rules.
record_acls() {
  for kind in policies roles auth-methods binding-rules; do api_call GET "acl/$kind?consistent"; done >"$work/$1.rules"
  api_rows 'acl/tokens?consistent' '*' AccessorID @json >"$work/$1.tokens"
  sort -o "$work/$1.tokens" "$work/$1.tokens"
}

# The restored snapshot has the tokens as they were at `capture`. This repeats the changes between then and `apply`.
replay_tokens() {
  for name in captured applied; do cut -f 1 "$work/$name.tokens" >"$work/$name.ids"; done
  for accessor in $(comm -23 "$work/captured.ids" "$work/applied.ids"); do
    response=$(api_request DELETE "acl/token/$accessor")
    case $response in *' 200' | *'not found'* | *' 404') ;; *) fail "cannot revoke token $accessor: $response" ;; esac
  done

  comm -13 "$work/captured.tokens" "$work/applied.tokens" >"$work/changed"
  while IFS=$tab read -r accessor token; do
    printf %s "$token" >"$work/token"
    case $(api_request GET "acl/token/$accessor?consistent") in
      *' 200') path=acl/token/$accessor ;;
      *) path=acl/token ;;
    esac
    # Only a login can create a token that belongs to an auth method.
    api_call PUT "$path" "$work/token" >/dev/null 2>&1 || echo "lost-token $accessor"
  done <"$work/changed"
}

case $1 in
  capture)
    work=$2
    mkdir -p "$work"
    record_acls captured
    save_snapshot "$work/live.snap"
    wc -c <"$work/live.snap"
    ;;
  apply)
    work=$2
    # Continue if the command that started this is killed.
    trap '' HUP INT PIPE
    echo "$$" >"$work/pid"
    trap 'rm -f "$work/pid"' EXIT

    rm "$work/live.snap"
    save_snapshot "$3"
    record_acls applied
    cmp -s "$work/captured.rules" "$work/applied.rules" || { rm -rf "$work" "$3" && echo acls-changed && exit; }

    : >"$work/started"
    response=$(request_snapshot -T "$work/merged.snap" -w ' %{http_code}' | tr '\n' ' ')
    [ "$response" = ' 200' ] || fail "Consul did not confirm the restore: $response"
    replay_tokens
    prune_snapshots "${3%/*}" safety
    rm -rf "$work"
    ;;
  resume)
    for work in "$2"/restore-*; do
      # After a reboot, the ID may belong to another process.
      while pid=$(cat "$work/pid" 2>/dev/null) && ps_line=$(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline"); do
        case $ps_line in *"$work"*) sleep 1 ;; *) break ;; esac
      done
      if [ -e "$work/started" ]; then
        case $(api_call GET 'kv/consul-snapshot/restore?raw&consistent' 2>/dev/null) in
          *"${work##*/}"*) replay_tokens ;;
        esac
      fi
      rm -rf "$work"
    done
    ;;
esac
