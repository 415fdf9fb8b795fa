# shellcheck shell=sh
# peerings.sh: prints a line for each peering: `peering`, its name, its state, and the numbers of imported and exported
# services. The lists themselves can exceed the output limit of a remote command.
# @include host/shared/json.sh
rows=$(api_rows peerings '*' Name State StreamStatus.ImportedServices StreamStatus.ExportedServices)

printf '%s\n' "$rows" | awk -F '\t' '
  function count(list, names) { return list ~ /"/ ? split(list, names, /","/) : 0 }
  $1 != "" { print "peering", $1, $2, count($3), count($4) }'
