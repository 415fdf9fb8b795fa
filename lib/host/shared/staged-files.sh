# shellcheck shell=sh disable=SC2154 # user-data.ts sets these variables: consul (the binary), stage and etc
# (directories). Functions for converge.sh and agent.sh, which define `log`.
fail() {
  log "$*" >&2
  exit 1
}

# install_staged_files MANAGED_FILE...: installs all staged files, and removes each MANAGED_FILE that is not staged,
# which earlier user data wrote. Sets `changed` to the affected paths.
install_staged_files() {
  changed=
  while read -r path mode group; do
    cmp -s "$stage$path" "$path" || changed="$changed $path"
    # The directory must be world-readable: systemd-resolved runs as its own user.
    [ -d "${path%/*}" ] || install -d -m 0755 "${path%/*}"
    install -m "$mode" -o root -g "$group" "$stage$path" "$path.new"
    mv -f "$path.new" "$path"
  done <"$stage/list"

  for path in "$@"; do
    if [ ! -f "$path" ] || grep -qF "$path " "$stage/list"; then continue; fi
    case $path in
      /etc/systemd/system/*) systemctl disable --quiet --now --no-block "${path##*/}" 2>/dev/null || : ;;
    esac
    rm -f "$path"
    changed="$changed $path"
  done
  systemctl daemon-reload
}

has_changed() { case $changed in *" $1"*) ;; *) return 1 ;; esac }
