# shellcheck shell=sh
# log-store.sh DATA_DIRECTORY: prints which store holds a server's Raft log: boltdb, wal or none. If there are both,
# Consul uses BoltDB.
if [ -e "$1/raft/raft.db" ]; then
  echo boltdb
elif [ -d "$1/raft/wal" ]; then
  echo wal
else
  echo none
fi
