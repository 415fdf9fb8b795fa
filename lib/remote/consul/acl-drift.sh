# shellcheck shell=sh
# acl-drift.sh: prints the policies `discovery` and `agents` as a line of JSON each, and then `no-agent-token` if no token
# has the second. Fails in a cluster that lacks them.
# @include host/shared/json.sh
find_json_parser

discovery=$(api_call GET acl/policy/name/discovery)
agents=$(api_call GET acl/policy/name/agents)
printf '%s\n' "$discovery" "$agents"

tokens=$(api_rows "acl/tokens?policy=$(printf %s "$agents" | json_rows . ID)" '*' AccessorID)
[ -n "$tokens" ] || echo no-agent-token
