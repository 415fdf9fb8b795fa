# shellcheck shell=sh
# Prints the journal of a systemd unit, followed by its cursor if there are entries. The journal may hold secrets, so
# this script must run through exchange.sh.
#   journal.sh tail UNIT LINES SINCE     the last LINES after the Unix time SINCE
#   journal.sh next UNIT CURSOR SECONDS  what follows CURSOR; waits up to SECONDS for an entry
step=$1 unit=$2

read_journal() {
  TZ=UTC journalctl --no-pager --quiet --all --output short-iso --show-cursor --unit "$unit" "$@"
}

case $step in
  tail)
    if [ "$4" -eq 0 ]; then
      read_journal --lines "$3"
    else
      # What --lines means next to --since depends on the version of systemd. A file stands in for pipefail.
      { read_journal --since "@$4" && : >succeeded; } | tail -n "$(($3 + 1))"
      [ -e succeeded ]
    fi
    ;;
  next)
    deadline=$(($(date +%s) + $4))
    while :; do
      read_journal --after-cursor "$3" >entries
      if grep -qv '^-- ' entries || [ "$(date +%s)" -ge "$deadline" ]; then break; fi
      sleep 1
    done
    cat entries
    ;;
esac
