# shellcheck shell=sh
# hold.sh hold|terminate|release MARKER: keeps Consul stopped in a pod. start-server.sh waits while the watchdog's MARKER
# exists. A hold is a directory, because the watchdog removes a file once the disk accepts writes.
#   hold        prints "stopped" if the container is waiting, or "running" if Consul has yet to be terminated. Prints
#               "no-openssl" and does nothing if the scripts that work on a stopped server could not run
#   terminate   stops Consul, and with it the container. The kubelet restarts the container
#   release     lets a waiting container start Consul
marker=$2

case $1 in
  hold)
    command -v openssl >/dev/null || { echo no-openssl && exit; }
    [ -d "$marker" ] || { rm -f "$marker" && mkdir "$marker"; }
    # start-server.sh may have just passed its check.
    sleep 1
    if grep -q start-server.sh /proc/1/cmdline; then echo stopped; else echo running; fi
    ;;
  terminate)
    # As in watchdog.sh: a hung disk blocks the shutdown, and PID 1 ignores SIGKILL.
    kill -s TERM 1
    sleep 10
    kill -s QUIT 1
    ;;
  release) [ ! -d "$marker" ] || rmdir "$marker" ;;
esac
