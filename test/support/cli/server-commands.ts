// Runs `exec` and `logs` in this process, and defines the tests that every platform must pass.

import { deepEqual, equal, match, ok } from "assert/strict";
import { randomBytes } from "crypto";
import { readdirSync, readFileSync, statSync, writeFileSync } from "fs";
import { PassThrough, Readable } from "stream";
import { buffer } from "stream/consumers";
import { createExecCommand } from "../../../cli/commands/exec/command";
import { createLogsCommand } from "../../../cli/commands/logs/command";
import type { DeploymentOptions } from "../../../cli/deployment/deployment";
import { eventually } from "../harness/health";
import { runCommand } from "./run-command";
import { createTempDir } from "../runner/temp-dir";

/** How the commands reach a deployment. */
export interface Target {
  /** The options that select the stack. */
  readonly options: readonly string[];
  readonly cloud?: DeploymentOptions["cloud"];
}

export interface ExecOutcome {
  readonly code: number;
  readonly bytes: Buffer;
  readonly stdout: string;
  readonly stderr: string;
}

/** @param input without it, standard input is a pipe that stays open and idle */
export async function runExec(target: Target, args: readonly string[], input?: Buffer): Promise<ExecOutcome> {
  const stdin = input ? Readable.from([input]) : new PassThrough();
  const [stdout, stderr] = [new PassThrough(), new PassThrough()];
  const outputs = Promise.all([buffer(stdout), buffer(stderr)]);

  const code = await runCommand(
    createExecCommand(target.cloud, { stdin, stdout, stderr }),
    [...target.options, ...args],
    (text) => stdout.write(text),
    (text) => stderr.write(text),
  );
  stdout.end();
  stderr.end();

  const [bytes, errors] = await outputs;
  return { code, bytes, stdout: bytes.toString(), stderr: errors.toString() };
}

/** Runs a Consul command that can be repeated, and retries it because an election may happen at any time. */
export function runConsul(target: Target, args: readonly string[], input?: Buffer): Promise<ExecOutcome> {
  return eventually(`consul ${args[0] ?? ""} fails`, async () => {
    const outcome = await runExec(target, ["--", "consul", ...args], input);
    equal(outcome.code, 0, outcome.stderr);
    return outcome;
  });
}

/** Starts `logs`. Its output so far is in `stdout`. */
export function startLogs(target: Target, ...args: string[]) {
  let interrupt = (): void => undefined;
  const interrupted = new Promise<NodeJS.Signals>((resolve) => (interrupt = () => resolve("SIGINT")));
  const output = { stdout: "", stderr: "" };

  const exited = runCommand(
    createLogsCommand(target.cloud, () => interrupted),
    [...target.options, ...args],
    (text) => (output.stdout += text),
    (text) => (output.stderr += text),
  );
  return { output, exited, interrupt };
}

export async function runLogs(target: Target, ...args: string[]) {
  const { output, exited } = startLogs(target, ...args);
  const code = await exited;
  return { code, ...output };
}

/** Defines the tests of `exec` that apply to every platform. */
export function itRunsConsulCommands(getTarget: () => Target): void {
  it("exec passes arguments as text", async () => {
    const value = `'a' "b" $(id) \`id\` $HOME \\n * ü世界😀\r\nEND_OF_SCRIPT\nEND_OF_FILE\n# comment\n\n\t--json\n`;
    await runConsul(getTarget(), ["kv", "put", "--", "-exec/it's a key", value]);
    await runConsul(getTarget(), ["kv", "put", "exec/flag", "--json"]);

    equal((await runConsul(getTarget(), ["kv", "get", "--", "-exec/it's a key"])).stdout, `${value}\n`);
    equal((await runConsul(getTarget(), ["kv", "get", "exec/flag"])).stdout, "--json\n");
  });

  it("exec forwards binary input, and returns binary output of any size", async () => {
    const value = randomBytes(100_000);
    await runConsul(getTarget(), ["kv", "put", "exec/binary", "-"], value);

    const { bytes, stderr } = await runConsul(getTarget(), ["kv", "get", "exec/binary"]);

    ok(bytes.equals(Buffer.concat([value, Buffer.from("\n")])));
    equal(stderr, "");
  });

  it("exec passes on the exit code, and keeps stderr apart", async () => {
    const missing = await runExec(getTarget(), ["--", "consul", "kv", "get", "-stale", "exec/missing"]);
    deepEqual([missing.code, missing.stdout, missing.stderr], [1, "", "Error! No key exists at: exec/missing\n"]);

    equal((await runExec(getTarget(), ["--", "consul", "no-such-command"])).code, 127);
  });

  it("exec stops a command at its timeout, and prints its output so far", async () => {
    const args = ["--timeout", "8", "--", "consul", "watch", "-type=key", "-key=exec/watched", "echo started"];

    const { code, stdout, stderr } = await runExec(getTarget(), args);

    equal(code, 124, stderr);
    // On a starved machine, the watch may not have fired yet.
    match(stdout, /^(started\n)*$/);
    match(stderr, /^exec: stopped the command on \S+ after 8 s\. Allow more time with --timeout$/m);
  });

  it("exec copies files to the server and back", async () => {
    const originalDirectory = process.cwd();
    process.chdir(createTempDir());

    try {
      writeFileSync("it's.json", JSON.stringify([{ key: "exec/imported", flags: 0, value: "eA==" }]));
      writeFileSync("a.snap", "older");
      equal((await runConsul(getTarget(), ["kv", "import", "@./it's.json"])).stdout, "Imported: exec/imported\n");

      const { stderr } = await runConsul(getTarget(), ["snapshot", "save", "a.snap"]);
      equal(stderr, "exec: a.snap exists, so the new file was saved as a.snap.1\n");
      deepEqual(readdirSync(".").sort(), ["a.snap", "a.snap.1", "it's.json"]);
      deepEqual([readFileSync("a.snap", "utf8"), statSync("a.snap.1").mode & 0o777], ["older", 0o600]);

      const inspected = await runExec(getTarget(), ["--file", "a.snap.1", "consul", "snapshot", "inspect", "a.snap.1"]);
      match(inspected.stdout, /KVS/, inspected.stderr);
    } finally {
      process.chdir(originalDirectory);
    }
  });
}
