# shellcheck shell=sh
# prepare.sh ACTION ARGUMENT: changes the current directory, which is the data directory of a stopped server.
#   back-up DIRECTORY     copies the Raft data to DIRECTORY
#   set-aside DIRECTORY   moves the Raft data to DIRECTORY, so that the server starts empty
#   note-snapshot ID      records for the next run that this snapshot is newer than the log
#   write-peers JSON      makes Consul replace its Raft configuration at the next start
# recover.pending tells the next run that this one has not finished.
: >>recover.pending

case $1 in
  back-up)
    # An interrupted run made a backup before it wrote this file, and Consul has not recovered from it since.
    [ ! -e raft/peers.json ] || exit 0

    rm -rf recover.partial
    trap 'rm -rf recover.partial' EXIT
    mkdir recover.partial
    cp -Rp raft node-id recover.partial/
    sync
    mv recover.partial "$2"
    ;;
  set-aside)
    [ -d raft ] || exit 0
    mkdir -p "$2"
    mv raft "$2/"
    ;;
  note-snapshot) printf '%s\n' "$2" >recover.pending ;;
  write-peers)
    printf '%s\n' "$2" >raft/peers.json.tmp
    sync
    mv raft/peers.json.tmp raft/peers.json
    ;;
esac
sync
