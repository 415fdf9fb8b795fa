# shellcheck shell=sh
# Backups of an agent's files on a VM, and the record of which user data is outdated.
state=/var/lib/consul-agent

# save_files BACKUP DIRECTORY...: saves the paths on stdin, including the fact that one does not exist, and the mode and
# owner of each DIRECTORY.
save_files() {
  backup=$1
  shift
  rm -rf "$backup"
  install -d -m 0700 "$state" "$backup" "$backup/files"

  sort -u >"$backup/paths"
  while IFS= read -r path; do
    if path_exists "$path"; then cp -a --parents "$path" "$backup/files"; fi
  done <"$backup/paths"

  for path in "$@"; do
    [ ! -d "$path" ] || stat -Lc '%a %u:%g %n' "$path"
  done >"$backup/permissions"
}

# A partial backup must never be restored, so it gets and loses its name atomically.
finish_backup() {
  sync -f "$1.new"
  mv -T "$1.new" "$1"
  sync "$state"
}

discard_backup() {
  [ -e "$1" ] || return 0
  rm -rf "$1.old"
  mv -T "$1" "$1.old"
  sync "$state"
  rm -rf "$1.old"
}

# restore_files BACKUP: can be repeated if it is interrupted.
restore_files() {
  while IFS= read -r path; do
    rm -rf "$path"
    if path_exists "$1/files$path"; then cp -a "$1/files$path" "$path"; fi
  done <"$1/paths"

  restore_permissions <"$1/permissions"
  sync -f /etc
  systemctl daemon-reload
}

restore_permissions() {
  while read -r mode owner path; do
    chown "$owner" "$path"
    chmod "$mode" "$path"
  done
}

path_exists() { [ -e "$1" ] || [ -L "$1" ]; }

get_unit_property() { systemctl show -p "$1" consul.service | cut -d = -f 2-; }

# Prints the running units that stop together with the agent. systemd does not start them again with it.
list_dependent_units() {
  for unit in $(get_unit_property RequiredBy,BoundBy,ConsistsOf); do
    if systemctl is-active --quiet "$unit"; then echo "$unit"; fi
  done
}

# Starts the agent, and then the units on stdin.
start_with_dependents() { systemctl start consul.service && xargs -r -d '\n' systemctl start --no-block; }

restart_resolved() { systemctl try-restart --no-block systemd-resolved.service 2>/dev/null || :; }

# Prints the agent's part of the user data that the instance booted with. Other parts can change independently.
read_boothooks() { grep -lsZ '^# Consul agent\. ' /var/lib/cloud/instance/boothooks/* | xargs -r0 cat; }

is_boothook_superseded() { grep -qsxF "$(read_boothooks | sha256sum)" "$state/superseded"; }
