# shellcheck shell=sh
# has_keys WANTED LIVE: succeeds if the keyring file LIVE has all keys of WANTED, and the same first (primary) key.
has_keys() {
  wanted=$(grep -o '"[^"]*"' "$1") live=$(grep -o '"[^"]*"' "$2")
  [ "${wanted%%=*}" = "${live%%=*}" ] || return 1

  for key in $wanted; do
    case $live in *"$key"*) ;; *) return 1 ;; esac
  done
}
