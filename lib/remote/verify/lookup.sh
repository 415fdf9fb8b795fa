# shellcheck shell=sh
# lookup.sh NAME [SERVER]: prints what nslookup reports for the A records of NAME, whether or not it finds any. SERVER
# is HOST:PORT, and defaults to the pod's resolver. Prints nothing if the image has no nslookup.
command -v nslookup >/dev/null || exit 0

if [ $# -gt 1 ]; then set -- "-port=${2##*:}" "$1" "${2%:*}"; fi
nslookup -type=a "$@" 2>&1 || :
