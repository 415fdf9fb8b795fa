# shellcheck shell=sh
# finish.sh ACTION DATA_DIRECTORY: the steps of `recover` once there is a leader.
#   discard-peers   removes a peers.json that Consul has not read. It would split this server off from that leader
#   verify          succeeds if this server has a leader that confirms its quorum and accepts the management token
#   complete        records that the recovery is complete
case $1 in
  discard-peers) rm -f "$2/raft/peers.json" ;;
  verify) api_call GET 'catalog/service/consul?consistent' >/dev/null ;;
  complete) rm -f "$2/recover.pending" ;;
esac
