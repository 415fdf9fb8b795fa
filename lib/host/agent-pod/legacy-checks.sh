# shellcheck shell=sh
# legacy-checks.sh DIRECTORY: turns the script and Docker checks in a legacy agent's data directory into TTL checks.
#
# An agent without script checks deletes them when it starts, and an instance without a check counts as healthy. A TTL
# check is critical until something reports a result (docs/operations/migration.md).
set -eu
# @include host/shared/json.sh

for file in "$1"/checks/*; do
  # This delays every start of the agent, and a parser takes much longer than grep.
  grep -qs '"ScriptArgs":\[' "$file" || continue
  find_json_parser

  # Consul skips a file that it cannot parse.
  fields=$(json_rows . ChkType.ScriptArgs Check.CheckID Check.Name Check.ServiceID Token <"$file" 2>/dev/null) ||
    continue
  case $fields in '["'*) ;; *) continue ;; esac

  # The file holds a token. The temporary file is outside checks/, where Consul would load it.
  (umask 077 && printf '%s\n' "$fields" | awk -F '\t' '{
    notes = "Was a script check, which this agent does not run. Replace it (docs/operations/migration.md)"
    printf "{\"Check\":{\"CheckID\":\"%s\",\"Name\":\"%s\",\"ServiceID\":\"%s\",", $2, $3, $4
    printf "\"Type\":\"ttl\",\"Notes\":\"%s\"},", notes
    printf "\"ChkType\":{\"TTL\":\"60s\"},\"Token\":\"%s\",\"Source\":\"remote\"}\n", $5
  }' >"$1/check.new")
  sync "$1/check.new"
  mv -f "$1/check.new" "$file"
  printf 'consul-agent: the script check "%s" is now a critical TTL check\n' "$(printf '%s\n' "$fields" | cut -f 2)"
done
