# shellcheck shell=sh
# scan.sh PREFIX OWNER BATCH_SIZE: checks an owner's ledger records against the KV store without reading any
# value. lib/contents/ledger.ts defines the format. Prints:
#   summary SHARD DIGEST   the digest of the owner's records in a shard
#   check SHARD STATUS     200 if a batch of the shard's keys is unmodified since it was recorded
#   pushed SHARD           a record of the shard has the field beforePush
#   error STATUS MESSAGE   the ledger could not be read
# @include host/shared/json.sh
get() { printf 'url = "/v1/kv/%s&consistent"\nclient-token\nwrite-out = "\\n%%{http_code}\\n"\n' "$1"; }

get "$1?keys" | send_requests >list
shards=
if [ "$(tail -n 1 list)" = 200 ]; then
  keys=$(sed '$d' list | json_rows '*' .)
  shards=$(printf '%s\n' "$keys" | sed -n 's|.*/\([0-9][0-9]*\)$|\1|p' | tr '\n' ' ')
fi

if [ -z "$shards" ]; then
  # Either there is no ledger, or the response is an error, which is reported below.
  mv list ledger
else
  for shard in $shards; do get "$1$shard?raw"; done | send_requests >ledger
fi

awk -F '\t' -v list="$shards" -v owner="$2" -v size="$3" '
  function flush(file) {
    if (count == 0) return
    file = "batch-" (++batches)
    print "[" substr(operations, 2) "]" >file
    close(file)
    print "url = \"/v1/txn?consistent\"\nclient-token\nrequest = PUT\noutput = /dev/null" >"checks"
    print "data-binary = @" file "\nwrite-out = \"check " shard " %{http_code}\\n\"" >"checks"
    operations = ""
    count = 0
  }
  BEGIN { split(list, shards, " "); shard = shards[++position] }
  /^(200|404)$/ { flush(); shard = shards[++position]; next }
  /^[0-9]+$/ { print "error", $0, message; exit }
  NF == 1 { message = $0 }
  $1 != owner { next }
  $2 == "summary" { print "summary", shard, $3; next }
  $4 ~ /"beforePush":/ && !pushed[shard]++ { print "pushed", shard }
  $2 > 0 {
    operations = operations ",{\"KV\":{\"Verb\":\"check-index\",\"Index\":" $2 ",\"Key\":" $3 "}}"
    if (++count == size) flush()
  }' ledger

[ ! -e checks ] || send_requests <checks
