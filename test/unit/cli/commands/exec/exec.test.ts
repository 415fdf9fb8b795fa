import { deepEqual, equal, match, rejects } from "assert/strict";
import { randomUUID } from "crypto";
import { existsSync, readdirSync, readFileSync } from "fs";
import { join } from "path";
import { PassThrough } from "stream";
import { text } from "stream/consumers";
import { runExec } from "../../../../../cli/commands/exec/exec";
import { Job, runJob, stopJob } from "../../../../../cli/commands/exec/job";
import { execute } from "../../../../../lib/transport/execute";
import { useTempDirPerTest } from "../../../../support/runner/temp-dir";

// Runs the real exec.sh in a local shell, over a connection that fails on request.

describe("exec over an unreliable connection", function () {
  this.timeout(120_000);
  const directory = useTempDirPerTest();

  const localShell: Job["shell"] = (_host, script) => {
    const input = `cd "$(mktemp -d "$TMPDIR/work-XXXXXX")"\n${script}`;
    return execute("sh", ["-eu"], { input, seconds: 100, env: { PATH: process.env.PATH, TMPDIR: directory } });
  };

  /** A job whose command records each run. */
  const createJob = (script: string, shell = localShell, timeoutSeconds = 60): Job => ({
    id: randomUUID(),
    shell,
    host: { id: "i-1", name: "consul-1", status: "Running" },
    command: ["sh", "-c", `echo run >>"$0"; ${script}`, join(directory, "runs")],
    input: { stdin: Buffer.alloc(0), files: new Map() },
    timeoutSeconds,
  });
  const readRuns = () => readFileSync(join(directory, "runs"), "utf8");
  const listJobDirectories = () => readdirSync(directory).filter((name) => name.startsWith("consul-exec-"));

  /** Loses the response to the first calls of a step. */
  function loseResponses(step: string, count: number): Job["shell"] {
    return async (host, script) => {
      const output = await localShell(host, script);
      if (script.includes(`set -- '${step}'`) && count-- > 0) throw new Error("connection reset");
      return output;
    };
  }

  async function run(job: Job, json = false) {
    const streams = { stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough() };
    const outputs = Promise.all([text(streams.stdout), text(streams.stderr)]);
    const code = await runExec(job, { json, streams, interrupted: new Promise(() => undefined) });
    streams.stdout.end();
    streams.stderr.end();

    const [stdout, stderr] = await outputs;
    return { code, stdout, stderr };
  }

  const largeSize = 5_000_000;
  const printLarge = `head -c ${largeSize} /dev/zero`;

  it("does not repeat a command whose result was lost", async () => {
    const { code, stderr } = await run(createJob("", loseResponses("run", 1)));

    deepEqual([code, readRuns()], [125, "run\n"]);
    match(stderr, /^exec: the result of the command is unknown \(connection reset\)\. It may have taken effect/);
  });

  it("recovers a result that is still on the server", async () => {
    const { code, stdout } = await run(createJob(`${printLarge}; exit 7`, loseResponses("run", 1)));
    deepEqual([code, stdout.length, readRuns(), listJobDirectories()], [7, largeSize, "run\n", []]);
  });

  it("retries a download, and fails instead of truncating the output silently", async () => {
    const retried = await run(createJob(printLarge, loseResponses("read", 2)));
    deepEqual([retried.code, retried.stdout.length], [0, largeSize]);

    const failed = await run(createJob(printLarge, loseResponses("read", 3)));
    deepEqual([failed.code, listJobDirectories()], [125, []]);
    match(failed.stderr, /its output is incomplete: connection reset/);
  });

  it("does not start a command that arrives after its stop", async () => {
    const job = createJob("");

    equal(await stopJob(job), undefined);
    await rejects(runJob(job));
    equal(existsSync(join(directory, "runs")), false);
  });

  it("kills a command that ignores SIGTERM", async () => {
    equal((await run(createJob("trap '' TERM; exec sleep 1000", localShell, 1))).code, 124);
  });

  it("encodes output that is not UTF-8 for JSON", async () => {
    const { stdout } = await run(createJob("printf '\\377'; printf e >&2; exit 3"), true);
    deepEqual(JSON.parse(stdout), {
      ...{ ok: false, server: "consul-1", exitCode: 3 },
      ...{ encoding: "base64", stdout: "/w==", stderr: "ZQ==", files: [] },
    });
  });
});
