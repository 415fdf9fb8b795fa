import { spawn, spawnSync } from "child_process";
import { randomBytes } from "crypto";
import { once } from "events";
import { chmodSync, mkdtempSync } from "fs";
import { tmpdir } from "os";
import { basename, join } from "path";

// Global fixtures and root hooks for every Mocha run. Loaded by .mocharc.json.

// Mocha lifts the limit, and the Pulumi SDK captures a stack trace for each of its promises.
Error.stackTraceLimit = 10;

/** The environment variable that identifies a test run. Every process that the tests start inherits it. */
const runIdVariable = "CONSUL_TEST_RUN";

/**
 * Consul nodes are independent processes, so that a test can kill whatever started them. They would therefore outlive
 * a test run that is itself killed. This watchdog runs in its own session and waits for its stdin to close, which
 * happens however Mocha exits. It then kills every process with the run's ID ($1), found through /proc on Linux.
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

const compileCache = join(__dirname, "compile-cache.js");

let triggerWatchdog = () => Promise.resolve();

function createTempDir(prefix: string): string {
  const directory = mkdtempSync(join(tmpdir(), prefix));
  // The same mode as /tmp, because some tests run programs as other users.
  chmodSync(directory, 0o1777);
  return directory;
}

export function mochaGlobalSetup(): void {
  const runId = `${process.pid}-${randomBytes(8).toString("hex")}`;
  const tempDir = createTempDir("consul-tests-");

  const watchdog = spawn("sh", ["-c", watchdogScript, "sh", `${runIdVariable}=${runId}`, tempDir], {
    stdio: ["pipe", "ignore", "inherit"],
    detached: true,
    env: { ...process.env, [runIdVariable]: undefined },
  });
  const exited = once(watchdog, "exit");

  // An interrupted parallel run exits only when its event loop is empty, so the watchdog must not keep it alive.
  watchdog.unref();
  triggerWatchdog = async () => {
    watchdog.ref();
    watchdog.stdin.end();
    await exited;
  };

  process.env[runIdVariable] = runId;
  process.env.TMPDIR = tempDir;
  // If a test leaves Alibaba Cloud credentials unset, the SDK's default chain must not query the metadata service.
  process.env.ALIBABA_CLOUD_ECS_METADATA_DISABLED = "true";
  // The suites are limited by CPU. Pulumi, Consul and Kubernetes use less of it if they collect garbage less often.
  process.env.GOGC ??= "300";
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ""} --require ${JSON.stringify(compileCache)}`.trim();
}

export async function mochaGlobalTeardown(): Promise<void> {
  await triggerWatchdog();
}

let currentTestFile = "";

/** In parallel mode, a test's output appears between the reports of other files, so each line names its file. */
function prefixWithTestFile(print: (line: string) => void) {
  return (...args: unknown[]) => {
    for (const line of args.map(String).join(" ").split("\n")) print(`${currentTestFile}: ${line.trim()}`);
  };
}

/** Prints the end of each Consul log that changed in the last minutes, because the files are deleted after the run. */
function printConsulLogs(): void {
  const recentLogs = [tmpdir(), "-maxdepth", "6", "-xdev", "-name", "consul.log", "-mmin", "-5"];
  const { stdout } = spawnSync("find", [...recentLogs, "-exec", "tail", "-v", "-n", "20", "{}", "+"], {
    encoding: "utf8",
  });
  if (stdout) console.error(stdout);
}

export const mochaHooks: Mocha.RootHookObject = {
  afterEach(this: Mocha.Context) {
    if (this.currentTest?.state === "failed") printConsulLogs();
  },
};

const isParallelWorker = process.env.MOCHA_WORKER_ID !== undefined;
if (isParallelWorker) {
  Object.assign(console, { log: prefixWithTestFile(console.log), error: prefixWithTestFile(console.error) });

  // Keeps the logs of this worker's tests apart from those of other workers.
  process.env.TMPDIR = createTempDir("w");

  mochaHooks.beforeAll = function (this: Mocha.Context) {
    currentTestFile = basename(this.test?.parent?.suites[0]?.file ?? "", ".test.ts");
  };
}
