# shellcheck shell=sh
# unused-version.sh VERSION OTHER_VERSION DATA_DIRECTORY: prints `unused` if VERSION cannot have written this server's
# data. It is not installed, and either there is no data, or OTHER_VERSION is installed and has written it.
versions=/usr/local/lib/consul/versions

if [ ! -e "$versions/$1" ] && mountpoint -q "${3%/*}" && { [ ! -e "$3/raft" ] || [ -e "$versions/$2" ]; }; then
  echo unused
fi
