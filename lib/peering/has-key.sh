# shellcheck shell=sh
# has-key.sh KEY: prints nothing if the KV key is known not to exist.
response=$(api_request GET "kv/$1?consistent")
case $response in
  *' 404') ;;
  *) echo maybe ;;
esac
