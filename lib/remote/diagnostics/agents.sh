# shellcheck shell=sh
# agents.sh VERSION: prints the number of client agents, those that have failed, and those that run another version.
# @include host/shared/json.sh
members=$(api_rows agent/members '*' Tags.role Status Name Tags.build)

# Status 1 is alive, 2 is leaving, 3 is left. An agent that has rejoined can stay at 2 for as long as it runs.
# A build tag looks like 1.22.6:abcdef or 1.22.6+ent:abcdef.
printf '%s\n' "$members" | awk -F '\t' -v version="$1" '
  $1 != "node" || $2 == 3 { next }
  { total++; sub(/[:+].*/, "", $4) }
  $2 != 1 && $2 != 2 { print "failed", $3; next }
  $4 != version { print "version", $3, $4 }
  END { print "members", total + 0 }'
