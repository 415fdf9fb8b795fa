# shellcheck shell=sh
# health.sh: prints the pending restore and a server's node ID, as they are in that server's own copy of the data.
# @include host/shared/json.sh
self=$(api_rows agent/self . Config.NodeName Config.NodeID)
restore=$(api_body GET 'kv/consul-snapshot/restore?raw&stale')
registered=$(api_rows "catalog/node/$(printf '%s\n' "$self" | cut -f 1)?stale" . Node.ID)

printf '%s\n' "restore $restore" "node $(printf '%s\n' "$self" | cut -f 2)" "registered $registered"
