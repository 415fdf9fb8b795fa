# shellcheck shell=sh
# Part of status.sh: whether an instance needs a reboot to finish an OS update. Debian sets the flag file only with
# optional packages, and `dnf needs-restarting` is a plugin, so this also applies that plugin's rule itself
# (docs/contributing/assumptions/cloud.md).

# list_install_times ROOT: prints when the packages that only a reboot replaces were installed, in Unix time.
list_install_times() {
  if [ -s "$1/var/lib/dpkg/status" ]; then
    # The other files of a package also change when it is removed, as old kernels are.
    for package in 'linux-image-*' 'libc6:*' systemd 'dbus*'; do
      # shellcheck disable=SC2086 # It is a pattern.
      stat -c %Z "$1"/var/lib/dpkg/info/$package.md5sums || :
    done
  else
    timeout 10 rpm -qa --qf '%{INSTALLTIME}\n' 'kernel*' glibc linux-firmware systemd 'dbus*'
  fi 2>/dev/null | grep -xE '[0-9]+'
}

# check_reboot_required ROOT: prints yes or no, or nothing if it cannot tell. ROOT is empty except in tests.
check_reboot_required() {
  if [ -e "$1/run/reboot-required" ]; then echo yes && return; fi

  installed=$(list_install_times "$1" | sort -n | tail -n 1)
  uptime=$(ps -o etimes= -p 1 2>/dev/null) || uptime=
  if [ -z "$installed" ] || [ -z "$uptime" ]; then return; fi

  if [ "$installed" -gt $(($(date +%s) - uptime)) ]; then echo yes; else echo no; fi
}
