# shellcheck shell=sh
# force-leave.sh NODE [RAFT_ID...]: removes a failed server from the gossip pool, and these peers from Raft. Run it on
# another server. Either may be gone already, so the caller checks the result.
node=$1
shift

api_body PUT "agent/force-leave/$node"
for id in "$@"; do api_body DELETE "operator/raft/peer?id=$id"; done
