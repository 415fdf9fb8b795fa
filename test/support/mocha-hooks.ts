import { spawn } from "child_process";
import { randomBytes } from "crypto";
import { once } from "events";
import { chmodSync, mkdtempSync } from "fs";
import { tmpdir } from "os";
import { basename, join } from "path";

// What every run of mocha loads beside the tests, see .mocharc.json.

/**
 * Consul's nodes are processes of their own, so that a test can kill whatever started them. They would also outlive a
 * run of the tests that is killed itself. Each run therefore has a mark in its environment, which everything that the
 * tests start inherits, and a watchdog in a session of its own. When mocha has ended, however that was, the watchdog's
 * standard input ends too; the watchdog then kills every process that has the mark. It does so on Linux, by /proc.
 * Temporary files of all of them are in one directory, which the watchdog removes last. Where a file system is still
 * mounted in there, the directory stays: what is mounted is not the tests' own.
 */
const mark = "CONSUL_TEST_RUN";
const watch = `
  trap '' PIPE # whoever read its words may be gone too
  cat >/dev/null
  marked() { grep -lzxs "$1" /proc/[0-9]*/environ | cut -d/ -f3; }
  pids=$(marked "$1")
  [ -z "$pids" ] || echo "ended what tests have left behind: $(ps -o args= -p "$(echo $pids | tr ' ' ,)")" >&2
  while pids=$(marked "$1"); [ -n "$pids" ]; do kill -9 $pids 2>/dev/null; sleep 0.1; done
  grep -qsF "$2" /proc/mounts || rm -rf "$2"`;

let unleash = () => Promise.resolve();

export function mochaGlobalSetup(): void {
  const id = `${process.pid}-${randomBytes(8).toString("hex")}`;
  const directory = mkdtempSync(join(tmpdir(), "consul-tests-"));
  // As /tmp: some tests run programs as other users.
  chmodSync(directory, 0o1777);
  const watchdog = spawn("sh", ["-c", watch, "sh", `${mark}=${id}`, directory], {
    stdio: ["pipe", "ignore", "inherit"],
    detached: true,
    env: { ...process.env, [mark]: undefined },
  });
  const ended = once(watchdog, "exit");
  // An interrupted run side by side ends once mocha has nothing to wait for any more: the watchdog must not be it.
  watchdog.unref();
  unleash = async () => {
    watchdog.ref();
    watchdog.stdin.end();
    await ended;
  };
  process.env[mark] = id;
  process.env.TMPDIR = directory;
  // If a test leaves Alibaba Cloud credentials unset, the SDK's default chain must not query the metadata service.
  process.env.ALIBABA_CLOUD_ECS_METADATA_DISABLED = "true";
}

export async function mochaGlobalTeardown(): Promise<void> {
  await unleash();
}

/** The file whose tests run now. */
let running = "";

/** With files side by side, what a test prints comes between the reports of other files: it says where it is from. */
function prefixed(print: (line: string) => void) {
  return (...words: unknown[]) => {
    for (const line of words.map(String).join(" ").split("\n")) print(`${running}: ${line.trim()}`);
  };
}

/** Seconds since 1970. A file of tests that would begin later is skipped, so that `.ci/run` ends on a slow machine too. */
const end = Number(process.env.TESTS_END ?? Infinity);

export const mochaHooks: Mocha.RootHookObject = {};
if (process.env.MOCHA_WORKER_ID !== undefined) {
  Object.assign(console, { log: prefixed(console.log), error: prefixed(console.error) });
  mochaHooks.beforeAll = function (this: Mocha.Context) {
    running = basename(this.test?.parent?.suites[0]?.file ?? "", ".test.ts");
    if (Date.now() / 1000 <= end) return;
    console.log("skipped: the time for all tests is over");
    this.skip();
  };
}
