# shellcheck shell=sh
# finish.sh ACTION DATA_DIRECTORY: the steps of `recover` once there is a leader.
#   discard-copy    removes a copy of the Raft data that was not used
#   verify          succeeds if this server has a leader that confirms its quorum and accepts the management token
#   complete        records that the recovery is complete
case $1 in
  discard-copy) rm -rf "$2/recover.copy" ;;
  verify) api_call GET 'catalog/service/consul?consistent' >/dev/null ;;
  complete) rm -f "$2/recover.pending" "$2/recover.unchanged" ;;
esac
