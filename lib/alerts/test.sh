# shellcheck shell=sh
# test.sh SCRIPT COMMAND: sends a test message. Prints "sent", "not deployed", or why it failed.
if [ -e "$1" ]; then sh -c "$2 test"; else echo "not deployed"; fi
