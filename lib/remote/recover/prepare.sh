# shellcheck shell=sh
# prepare.sh ACTION ARGUMENT: changes the current directory, which is the data directory of a stopped server.
#   mark                  only records that a recovery has begun
#   copy                  copies the Raft data to recover.copy
#   note-snapshot ID      records for the next run that this snapshot is newer than the log
#   write-peers JSON      makes Consul replace the Raft configuration of the copy when it loads the copy
#   use-copy DIRECTORY    moves the Raft data to DIRECTORY, and the copy into its place
#   set-aside DIRECTORY   moves the Raft data to DIRECTORY, so that the server starts empty
# recover.pending tells the next run that this one has not finished, and recover.unchanged that the server still has the
# Raft data with which it was stopped.
[ -e recover.pending ] || : >recover.unchanged
: >>recover.pending

case $1 in
  copy)
    rm -rf recover.copy
    cp -Rp raft recover.copy
    ;;
  note-snapshot) printf '%s\n' "$2" >recover.pending ;;
  write-peers) printf '%s\n' "$2" >recover.copy/peers.json ;;
  use-copy)
    mkdir -p "$2"
    cp -p node-id "$2/"
    rm -f recover.unchanged
    sync
    # Between the two moves, the server has no Raft data.
    trap '' HUP INT TERM
    mv raft "$2/"
    mv recover.copy raft
    ;;
  set-aside)
    rm -rf recover.unchanged recover.copy
    [ -d raft ] || exit 0
    mkdir -p "$2"
    mv raft "$2/"
    ;;
esac
sync
