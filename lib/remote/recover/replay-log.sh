# shellcheck shell=sh
# replay-log.sh CONSUL: has a throwaway Consul recover from peers.json, in the copy of a stopped server's Raft data.
#
# The server would do that itself at its next start. But from 1.22, Consul stores a service's config entry only after
# asking the agent at CONSUL_HTTP_ADDR for its bind address, and skips the entry if none responds. The server's own API
# opens only after the recovery, so a second throwaway Consul responds.
# @include remote/recover/throwaway.sh
raft=$PWD/recover.copy

enter_throwaway responder
start_throwaway
wait_for_throwaway 60 read_stats

enter_throwaway replay
ln -s "$raft" data/raft
start_throwaway CONSUL_HTTP_ADDR=unix://../responder/http.sock CONSUL_HTTP_TOKEN_FILE=../responder/token
# Consul deletes the file once it has stored the result.
wait_for_throwaway 530 test ! -e "$raft/peers.json"
