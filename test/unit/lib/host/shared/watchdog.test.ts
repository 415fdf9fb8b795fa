import { deepEqual, equal } from "assert/strict";
import { spawnSync } from "child_process";
import { join } from "path";
import { readScript } from "../../../../../lib/consul/scripts";
import { withFakeCommands } from "../../../../support/fakes/commands";

// The tested Consul has no WAL, so this replays what Raft logged with raft-wal 0.4.1 on a full disk.
const sealedEntry = {
  "@level": "error",
  "@message": "failed to commit logs",
  "@module": "agent.server.raft",
  error: 'unable to store logs within log store, err: "segment is sealed"',
};

const commands = {
  // No other server is ahead. Each poll ends with a query of autopilot.
  curl: `#!/bin/sh
    case $* in
      *agent/monitor*) cat "$FAKE_DIR/log" ;;
      *agent/self*) echo '{"Stats":{"raft":{"last_log_index":"237","last_snapshot_index":"0","commit_index":"237","applied_index":"237"}}}' ;;
      *) echo >>"$FAKE_DIR/polls"; [ "$(wc -l <"$FAKE_DIR/polls")" -lt 5 ] || kill "$WATCHDOG_PID" ;;
    esac`,
  df: `#!/bin/sh
    echo header
    if [ "$(wc -l <"$FAKE_DIR/polls")" -lt 2 ]; then echo disk 0 0 0; else echo "disk 0 0 $FREED_KIB"; fi`,
  // Takes no time, except that it waits for a running probe of the disk.
  sleep: `#!/bin/sh
    while [ -e "$FAKE_DIR/marker.probe" ] && [ ! -s "$FAKE_DIR/marker.probe" ]; do /bin/sleep 0.01; done`,
};

/** Runs five polls, with a full disk in the first two. Returns the signals that Consul gets. */
function listSignals(logEntry: object, freedMib: number): string[] {
  return withFakeCommands(commands, ({ directory, environment, file }) => {
    file("log", `${JSON.stringify(logEntry)}\n`);
    file("polls", "");
    const secrets = file("secrets.json", '{"acl":{"tokens":{"initial_management":"secret"}}}');

    const script = `export WATCHDOG_PID=$$; kill() { echo "SIG$2"; }\n${readScript("host/shared/watchdog.sh")}`;
    const args = ["-c", script, "watchdog", "consul-1", directory, secrets, join(directory, "marker")];
    const env = { ...environment, CONSUL_PID: "consul", FREED_KIB: String(freedMib * 1024) };
    const { stdout, stderr, signal } = spawnSync("sh", args, { env, encoding: "utf8" });

    equal(signal, "SIGTERM", stderr);
    return stdout.match(/^SIG.*/gm) ?? [];
  });
}

describe("watchdog.sh with a sealed WAL and no quorum", () => {
  it("restarts Consul once when the disk has room", () => {
    deepEqual(listSignals(sealedEntry, 64), ["SIGTERM", "SIGQUIT"]);
  });

  it("lets Consul serve reads while a segment does not fit", () => {
    deepEqual(listSignals(sealedEntry, 63), []);
  });

  it("ignores the same text in the error of a request", () => {
    deepEqual(listSignals({ "@module": "agent.http", error: JSON.stringify(sealedEntry) }, 64), []);
  });
});
