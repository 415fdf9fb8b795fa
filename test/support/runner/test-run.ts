// The environment that all processes of a test run share, and the clean-up after them.

import { spawn } from "child_process";
import { randomBytes } from "crypto";
import { once } from "events";
import { chmodSync, mkdtempSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { goEnv } from "./go-runtime";

/** The environment variable that identifies a test run. Every process that the tests start inherits it. */
const runIdVariable = "CONSUL_TEST_RUN";

/**
 * Consul nodes are independent processes, so that a test can kill whatever started them. They would therefore outlive
 * a test run that is itself killed. This watchdog runs in its own session and waits for its stdin to close, which
 * happens however the run ends. It then kills every process with the run's ID ($1), found through /proc on Linux.
 *
 * Finally, it removes the run's temporary directory ($2). It keeps the directory if a file system is still mounted
 * there, because mounted files do not belong to the tests.
 */
const watchdogScript = `
  trap '' PIPE # The reader of stderr may have exited too.
  cat >/dev/null
  list_pids() { grep -lzxs "$1" /proc/[0-9]*/environ | cut -d/ -f3; }
  pids=$(list_pids "$1")
  [ -z "$pids" ] || echo "killing orphaned test processes: $(ps -o args= -p "$(echo $pids | tr ' ' ,)")" >&2
  while pids=$(list_pids "$1"); [ -n "$pids" ]; do kill -9 $pids 2>/dev/null; sleep 0.1; done
  grep -qsF "$2" /proc/mounts || rm -rf "$2"`;

const preload = join(__dirname, "preload.js");

/** Creates a directory that can serve as TMPDIR. */
export function createSharedTempDir(prefix: string): string {
  const directory = mkdtempSync(join(tmpdir(), prefix));
  // The same mode as /tmp, because some tests run programs as other users.
  chmodSync(directory, 0o1777);
  return directory;
}

/**
 * Changes this process's environment for a test run, and starts its watchdog.
 * @returns a function that cleans up at once. Otherwise, that happens when this process exits.
 */
export function startTestRun(): () => Promise<void> {
  const runId = `${process.pid}-${randomBytes(8).toString("hex")}`;
  const tempDir = createSharedTempDir("consul-tests-");

  const watchdog = spawn("sh", ["-c", watchdogScript, "sh", `${runIdVariable}=${runId}`, tempDir], {
    stdio: ["pipe", "ignore", "inherit"],
    detached: true,
    env: { ...process.env, [runIdVariable]: undefined },
  });
  const exited = once(watchdog, "exit");

  // An interrupted parallel run exits only when its event loop is empty, so the watchdog must not keep it alive.
  watchdog.unref();

  process.env[runIdVariable] = runId;
  process.env.TMPDIR = tempDir;
  // If a test leaves Alibaba Cloud credentials unset, the SDK's default chain must not query the metadata service.
  process.env.ALIBABA_CLOUD_ECS_METADATA_DISABLED = "true";
  Object.assign(process.env, goEnv);
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ""} --require ${JSON.stringify(preload)}`.trim();

  return async () => {
    watchdog.ref();
    watchdog.stdin.end();
    await exited;
  };
}
