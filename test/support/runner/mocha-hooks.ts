import { spawnSync } from "child_process";
import { tmpdir } from "os";
import { basename } from "path";
import { createSharedTempDir, startTestRun } from "./test-run";

// Global fixtures and root hooks for every Mocha run. Loaded by .mocharc.json.

// Mocha lifts the limit, and the Pulumi SDK captures a stack trace for each of its promises.
Error.stackTraceLimit = 10;

const isParallelWorker = process.env.MOCHA_WORKER_ID !== undefined;

// The global set-up would be too late: Mocha first loads the test files, which choose their directories in TMPDIR.
const endTestRun = isParallelWorker ? undefined : startTestRun();

export async function mochaGlobalTeardown(): Promise<void> {
  await endTestRun?.();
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

const writeToStderr = process.stderr.write.bind(process.stderr);

/** The warnings and the progress that the code under test has printed. Shown only if the test does not pass. */
let heldBack = "";

function holdBack(chunk: string | Uint8Array, ...rest: unknown[]): boolean {
  heldBack += Buffer.from(chunk).toString();
  const callback = rest.find((argument) => typeof argument === "function") as (() => void) | undefined;
  callback?.();
  return true;
}

/** A slow file's log shows its progress, so only the warnings of mocked programs and of Node are held back. */
function holdBackWarning(...args: Parameters<typeof writeToStderr>): boolean {
  const isWarning = /^(warning: \[runtime\]|\(node:\d+\) )/.test(String(args[0]));
  return isWarning ? holdBack(...args) : writeToStderr(...args);
}

export const mochaHooks: Mocha.RootHookObject = {
  afterEach(this: Mocha.Context) {
    const state = this.currentTest?.state;
    if (state === "failed") printConsulLogs();

    if (state !== "passed" && heldBack !== "") writeToStderr(heldBack);
    heldBack = "";
  },
};

process.stderr.write = isParallelWorker ? holdBack : (holdBackWarning as typeof writeToStderr);

if (isParallelWorker) {
  Object.assign(console, { log: prefixWithTestFile(console.log), error: prefixWithTestFile(console.error) });

  // Keeps the logs of this worker's tests apart from those of other workers.
  process.env.TMPDIR = createSharedTempDir("w");

  mochaHooks.beforeAll = function (this: Mocha.Context) {
    currentTestFile = basename(this.test?.parent?.suites[0]?.file ?? "", ".test.ts");
  };
}
