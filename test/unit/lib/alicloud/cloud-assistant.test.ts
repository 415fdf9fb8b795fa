import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import fc from "fast-check";
import { createHash } from "crypto";
import { mkdirSync, readdirSync, writeFileSync } from "fs";
import { join } from "path";
import { runAsAgent } from "../../../support/alicloud/assistant-agent";
import { Invocation, Invoke, runCommand } from "../../../../lib/alicloud/cloud-assistant";
import { Command, renderInstanceCommand } from "../../../../lib/consul/commands";
import { CommandResult, NonRetryableError } from "../../../../lib/transport/transport";
import { useTempDirPerTest } from "../../../support/runner/temp-dir";

const placeholder: Command = [{ script: "remote/instance/certificate.sh", args: [] }];

/** Lines that compress poorly, like the names of services with random suffixes. */
function listServices(count: number): string {
  const hash = (i: number) => createHash("sha256").update(String(i)).digest("hex").slice(0, 16);
  return Array.from({ length: count }, (_, i) => `without-token orders-${hash(i)}\n`).join("");
}

// Runs the real scripts in a local shell, behind a fake agent that merges and truncates output as the real one does.
describe("runCommand", () => {
  const directory = useTempDirPerTest();
  let invocationCount: number;
  /** Changes the result of an invocation. They are numbered from 1. */
  let tamper: (invocation: Invocation, n: number) => Invocation;

  beforeEach(() => {
    mkdirSync(join(directory, "run"));
    tamper = (invocation) => invocation;
  });

  async function runScript(body: string, timeoutSeconds = 60): Promise<CommandResult | undefined> {
    invocationCount = 0;
    const invoke: Invoke = async (_, script, seconds) => {
      const n = ++invocationCount;
      const local = script
        .replace(renderInstanceCommand(placeholder), () => `set -eu\n${body}\n`)
        .replaceAll("/run/", `${directory}/run/`);
      return new Map([["i-1", tamper(await runAsAgent(local, seconds), n)]]);
    };
    return (await runCommand(invoke, ["i-1"], placeholder, timeoutSeconds)).get("i-1");
  }

  function print(text: string): Promise<CommandResult | undefined> {
    writeFileSync(join(directory, "text"), text);
    return runScript(`cat ${directory}/text`);
  }

  const listOrphanedFiles = () => readdirSync(join(directory, "run"));

  it("returns only stdout of a command that succeeds", async () => {
    deepEqual(await runScript("echo warning >&2; echo result; echo warning >&2"), { output: "result\n" });
    deepEqual(listOrphanedFiles(), []);
  });

  it("returns 1,000 services in one invocation", async () => {
    const output = listServices(1000);
    ok(output.length > 24 * 1024);

    deepEqual(await print(output), { output });
    equal(invocationCount, 1);
  });

  it("returns 20,000 services in several invocations, and removes its files", async () => {
    const output = listServices(20_000);

    deepEqual(await print(output), { output });
    ok(invocationCount > 2);
    deepEqual(listOrphanedFiles(), []);
  });

  it("returns any text unchanged, on both sides of the limit", async () => {
    const text = fc.tuple(fc.string({ unit: "binary" }), fc.constantFrom(0, 17_890, 17_900, 17_901, 30_000));
    const property = fc.property(text, async ([start, length]) => {
      const output = start + "\r\n".repeat(length).slice(0, length);
      deepEqual(await print(output), { output });
    });
    await fc.assert(property, { seed: 1, numRuns: 15, examples: [[["", 17_900]], [["", 17_901]]] });
  });

  it("fails if a piece of the output is lost or cut short", async () => {
    const faults: Invocation[] = [{ problem: "offline" }, { InvocationStatus: "Success", Output: btoa("AAAA") }];
    for (const fault of faults) {
      tamper = (invocation, n) => (n === 2 ? fault : invocation);

      match(JSON.stringify(await print(listServices(5000))), /succeeded, but its output is incomplete.*"ran":true/);
      deepEqual(listOrphanedFiles(), []);
    }
  });

  it("reports the error of a failed command, however much it has printed", async () => {
    deepEqual(await runScript("echo 'no leader' >&2; seq 100000; exit 3"), {
      problem: "the command ended with status Failed (exit code 3): no leader",
      ran: true,
    });
  });

  it("stops a command at its first failure", async () => {
    match(JSON.stringify(await runScript("echo first; false; echo second")), /exit code 1\): first"/);
  });

  it("never exits with a code that makes the agent power off or reboot the instance", async () => {
    for (const code of [193, 194]) match(JSON.stringify(await runScript(`exit ${code}`)), /\(exit code 1\)/);
  });

  it("reports a timeout as an unknown result", async () => {
    deepEqual(await runScript("sleep 60", 0.2), { problem: "the command timed out" });
    deepEqual(listOrphanedFiles(), []);
  });

  for (const [name, body] of Object.entries({
    "a child": "sh -c 'sleep 60; :'",
    "a background process that ignores SIGTERM": "(trap '' TERM; sleep 60) & wait",
    "a command that ignores SIGTERM": "trap '' TERM; sleep 60",
  })) {
    it(`does not leave ${name} running beside the retry of a command that timed out`, async () => {
      // Every process of the command inherits the lock.
      const lock = `exec 9>${directory}/lock; flock -w 1 9`;

      deepEqual(Object.keys((await runScript(`${lock}; ${body}`, 0.5)) ?? {}), ["problem"]);
      deepEqual(await runScript(`${lock}; echo alone`), { output: "alone\n" });
    });
  }

  it("lets a command that times out remove its secret files", async () => {
    const result = await runScript("trap 'rm -f /run/secret' EXIT; touch /run/secret; sleep 60", 0.5);

    deepEqual(result, { problem: "the command timed out" });
    deepEqual(listOrphanedFiles(), []);
  });

  it("rejects a command that is too long before it is sent", async () => {
    const command: Command = [{ script: "remote/instance/certificate.sh", args: ["a".repeat(18_000)] }];
    const invoke = () => Promise.reject(new Error("sent"));

    await rejects(runCommand(invoke, ["i-1"], command, 1), NonRetryableError);
  });
});
