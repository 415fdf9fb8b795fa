# shellcheck shell=sh
# leader.sh: prints `leader` if this server sees one, `no-leader` if it does not, and `down` if Consul does not respond.
export API_SECONDS=3
if ! leader=$(api_body GET status/leader 2>/dev/null); then
  echo down
  exit 0
fi

case $leader in
  '"'*:*) echo leader ;;
  *) echo no-leader ;;
esac
