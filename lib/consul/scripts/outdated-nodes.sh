# shellcheck shell=sh
# outdated-nodes.sh PATTERN: prints up to 25 nodes whose `trust` fingerprint (lib/consul/config.ts) is missing or does
# not match PATTERN, an extended regular expression. Skips nodes without an agent: those of external services and of
# HashiCorp's catalog sync.
# @include scripts/json.sh
nodes=$(api_rows catalog/nodes '*' Node Meta.trust Meta.external-node Meta.external-source)
printf '%s\n' "$nodes" | PATTERN="^($1)\$" awk -F '\t' '
  !NF || $3 == "true" || $4 == "kubernetes" { next }
  ($2 == "" || $2 !~ ENVIRON["PATTERN"]) && count++ < 25 { print $1 }'
