# shellcheck shell=sh
# run-schedule.sh: takes the scheduled snapshot of an ECS server now, and prints the result. Run it on the leader.
status=0
systemctl start consul-snapshot.service || status=$?
result=$(journalctl -u consul-snapshot.service -n 20 -o cat 2>/dev/null | grep '^consul-snapshot: ' | tail -n 1)

if [ "$status" != 0 ]; then
  printf '%s\n' "${result:-consul-snapshot.service failed}" >&2
  exit 1
fi
printf '%s\n' "$result"
