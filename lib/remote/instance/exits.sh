# shellcheck shell=sh
# Why consul.service keeps restarting. Only the last minute counts, and only the configuration that is installed.
# A deliberate stop or start begins a new count, because it may follow a repair, as in `server replace`.

# read_exits: sets `crashes`, how often Consul itself has exited, and `exit_cause`, which can also be a failed download.
read_exits() {
  since=$(($(date +%s) - 60))
  installed_at=$(stat -c %Y /usr/local/lib/consul/wanted 2>/dev/null) || installed_at=0
  [ "$installed_at" -lt "$since" ] || since=$installed_at

  # A restart by hand also ends with an exit status, but is not followed by a scheduled one.
  exits=$(journalctl -b -u consul.service --since "@$since" -o cat 2>/dev/null | awk '
    /^(Starting|Stopped) / && !is_auto { crashes = 0; cause = "" }
    /^Starting / { error = ""; is_crash = is_auto = 0 }
    /^==> (Starting|Log data|Consul agent)/ { more = 0; next }
    /^(==> |panic: |fatal error: |consul-install: )|\[ERROR\]|"@level":"error"/ { error = $0; more = 4; next }
    more-- > 0 && /^[ \t]/ { error = error " " $0 }
    /^consul.service: Main process exited/ { is_crash = 1; if (error == "" || /status=9/) error = $0 }
    /^consul.service: Scheduled restart/ { crashes += is_crash; cause = error; is_auto = 1 }
    END { gsub(/[ \t]+/, " ", cause); sub(/^==> /, "", cause); print crashes + 0, cause }')
  # shellcheck disable=SC2034 # For the scripts that include this one.
  crashes=${exits%% *} exit_cause=${exits#* }
}
