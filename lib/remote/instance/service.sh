# shellcheck shell=sh
# service.sh stop|start LEFT_MARKER: stops or starts Consul. The instance keeps running. Stopping is not leaving: the
# server remains a Raft peer.
case $1 in
  stop) systemctl stop consul.service ;;
  start)
    # systemd would skip the unit and report success.
    if [ -e "$2" ]; then
      echo "this server has left the cluster (see docs/operations/servers.md#rejoin-after-leaving)" >&2
      exit 1
    fi
    # The unit may wait for a download or for the watchdog.
    systemctl start --no-block consul.service
    ;;
esac
