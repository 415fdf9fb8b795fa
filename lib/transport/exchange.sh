# shellcheck shell=sh
# Runs a script whose text or output may be too large for one remote command. Both are compressed, and encrypted with
# a one-time key, CONTENTS_KEY or else the management token, because Cloud Assistant keeps commands and their output for
# weeks.
#   exchange.sh key ID PUBLIC_KEY          agrees on a one-time key with ECDH; prints this side's public key
#   exchange.sh part ID NUMBER TEXT        stores one part of the script
#   exchange.sh run ID NUMBER TEXT BYTES   stores the last part and runs the script; prints the output's length and
#                                          first BYTES
#   exchange.sh get ID OFFSET BYTES        prints more of the output
#   exchange.sh end ID                     removes the output; not needed if `run` printed all of it
# An agent pod can write only to its 64 MB of shared memory.
umask 077
step=$1
for parent in /run "${TMPDIR:-/tmp}" /dev/shm; do
  # BusyBox's `test -w` reads only the mode, and so overlooks a read-only file system.
  if touch "$parent/.consul-probe.$$" 2>/dev/null; then rm -f "$parent/.consul-probe.$$" && break; fi
done
directory=$parent/consul-contents-$2
shift 2

key=${CONTENTS_KEY:+env:CONTENTS_KEY}
[ ! -e "$directory/work/key" ] || key=file:$directory/work/key
cipher() { openssl enc "$@" -aes-256-cbc -pbkdf2 -md sha256 -pass "${key:-file:$CONSUL_HTTP_TOKEN_FILE}"; }
slice() { tail -c "+$(($1 + 1))" "$directory/output" | head -c "$2"; }
store() { mkdir -p "$directory/work" && printf %s "$2" >"$directory/work/part-$(printf %06d "$1")"; }

case $step in
  key)
    mkdir -p "$directory/work" && cd "$directory/work" || exit
    printf %s "$1" >sender
    openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out private
    openssl pkeyutl -derive -inkey private -peerkey sender | base64 >key
    openssl pkey -in private -pubout
    rm private
    ;;
  part) store "$1" "$2" ;;
  run)
    find "$parent" -maxdepth 1 -name 'consul-contents-*' -mmin +60 -exec rm -rf {} + 2>/dev/null || :
    trap 'rm -rf "$directory"' EXIT
    store "$1" "$2"
    cat "$directory"/work/part-* | base64 -d | cipher -d | gunzip >"$directory/work/script" ||
      { echo "exchange: cannot decrypt the script" >&2 && exit 1; }
    rm "$directory"/work/part-*

    # POSIX sh has no pipefail, so a file records that the script succeeded.
    (cd "$directory/work" && sh -eu script </dev/null && : >succeeded) |
      gzip -c | cipher | base64 | tr -d '\n' >"$directory/output"
    [ -e "$directory/work/succeeded" ]
    rm -rf "$directory/work"

    length=$(wc -c <"$directory/output" | tr -d ' ')
    echo "$length"
    slice 0 "$3"
    [ "$length" -le "$3" ] || trap - EXIT
    ;;
  get) slice "$1" "$2" ;;
  end) rm -rf "$directory" ;;
esac
