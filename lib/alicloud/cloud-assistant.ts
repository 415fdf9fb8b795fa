// Runs commands within the limits of Cloud Assistant (docs/contributing/assumptions/cloud.md), so that callers get their whole output.
import { randomUUID } from "crypto";
import { gunzipSync } from "zlib";
import { mapConcurrently } from "../util/collections";
import { Command, renderInstanceCommand } from "../consul/commands";
import { readScript, stripComments } from "../consul/scripts";
import { CommandResult, NonRetryableError } from "../transport/transport";
import { InvocationResult } from "./ecs-client";

/** A finished invocation, or why there is none. */
export type Invocation = InvocationResult | { readonly problem: string };

/** Runs a shell script on instances and waits for it, like RunCommand followed by DescribeInvocationResults. */
export type Invoke = (
  ids: readonly string[],
  script: string,
  timeoutSeconds: number,
) => Promise<ReadonlyMap<string, Invocation>>;

/** RunCommand's limit on the length of a base64-encoded command that is not retained. */
const maxCommandLength = 24_000;

/** The most output that one invocation returns. It stays within Cloud Assistant's 24 KB even in base64. */
const maxOutputBytes = 17_900;

const maxConcurrentReads = 8;
const readTimeoutSeconds = 60;

/** How long a command that has timed out may clean up. */
const killAfterSeconds = 3;

/** Cloud Assistant's own timeout is this much later, so that it reports no result while the command still runs. */
const agentGraceSeconds = 10;

/** The exit codes of `timeout`. What such a command has done is unknown. */
const interruptions: Readonly<Partial<Record<number, string>>> = {
  124: "the command timed out",
  137: "the command was killed after its timeout, or for lack of memory",
};

/**
 * Runs a command on each instance and returns its complete standard output. That takes one invocation, unless the
 * output exceeds `maxOutputBytes` even when it is compressed.
 * @throws NonRetryableError if the command is too long
 */
export async function runCommand(
  invoke: Invoke,
  ids: readonly string[],
  command: Command,
  timeoutSeconds: number,
): Promise<Map<string, CommandResult>> {
  const name = `consul-output.${randomUUID()}`;
  const script = renderCapturedCommand(command, name, timeoutSeconds);
  const invocations = await invoke(ids, script, timeoutSeconds + agentGraceSeconds);

  const results = ids.map(async (id) => {
    const result = toCommandResult(invocations.get(id));
    const isCompressed = "output" in result && result.output.startsWith(`${name} `);
    return [id, isCompressed ? await readCompressedOutput(invoke, id, name, result.output) : result] as const;
  });
  return new Map(await Promise.all(results));
}

/** @param name the directory in /run that holds the output */
function renderCapturedCommand(command: Command, name: string, timeoutSeconds: number): string {
  const script = [
    "#!/bin/sh",
    `directory=/run/${name} limit=${maxOutputBytes}`,
    `run_command() (\n${renderWithTimeout(renderInstanceCommand(command), timeoutSeconds)})`,
    stripComments(readScript("remote/instance/capture.sh")),
  ].join("\n");

  const { length } = Buffer.from(script).toString("base64");
  if (length > maxCommandLength) {
    throw new NonRetryableError(
      `the command is too long for Cloud Assistant: ${length} characters in base64, the limit is ${maxCommandLength}`,
    );
  }
  return script;
}

/**
 * The agent's timeout kills one process, whose children would run on beside a retry. `timeout` starts a process group,
 * and signals all of it. The trap lets the script's EXIT trap run, and `kill` ends what outlives a failed script.
 */
function renderWithTimeout(script: string, seconds: number): string {
  return [
    "cat >$directory/sh <<'END_SH' || exit",
    "trap 'exit 1' TERM",
    `${script}END_SH`,
    `timeout -k ${killAfterSeconds} ${seconds} sh $directory/sh &`,
    "wait $! || { s=$?; kill -9 -$! 2>&-; exit $s; }\n",
  ].join("\n");
}

/** @param printed what capture.sh printed: the directory's name and the total length, then the first piece */
async function readCompressedOutput(invoke: Invoke, id: string, name: string, printed: string): Promise<CommandResult> {
  const [, length = "", firstPiece = ""] = printed.split(/\s/);
  const run = async (line: string): Promise<string> => {
    const invocations = await invoke([id], `#!/bin/sh\n${line}\n`, readTimeoutSeconds);
    const result = toCommandResult(invocations.get(id));
    if ("problem" in result) throw new Error(result.problem);
    return result.output.trim();
  };

  const offsets: number[] = [];
  for (let offset = maxOutputBytes; offset < Number(length); offset += maxOutputBytes) offsets.push(offset);

  try {
    const pieces = await mapConcurrently(offsets, maxConcurrentReads, (offset) =>
      run(`tail -c +${offset + 1} /run/${name}/encoded | head -c ${maxOutputBytes}`),
    );
    const encoded = firstPiece + pieces.join("");
    if (encoded.length !== Number(length)) throw new Error(`received ${encoded.length} of ${length} characters`);
    return { output: gunzipSync(Buffer.from(encoded, "base64")).toString() };
  } catch (error) {
    return { problem: `the command succeeded, but its output is incomplete: ${(error as Error).message}`, ran: true };
  } finally {
    // If this fails, a later command removes the directory.
    if (offsets.length > 0) await run(`rm -rf /run/${name}`).catch(() => undefined);
  }
}

/** Truncated output is a failure. */
function toCommandResult(invocation: Invocation = { problem: "no response" }): CommandResult {
  if ("problem" in invocation) return invocation;

  const { InvocationStatus: status = "", ExitCode: exitCode, Output = "", Dropped = 0 } = invocation;
  const output = Buffer.from(Output, "base64").toString();
  if (status === "Success") {
    if (Dropped === 0) return { output };
    return { problem: `Cloud Assistant truncated the command's output by ${Dropped} bytes`, ran: true };
  }

  const lastLine = output.trim().split("\n").at(-1) ?? "";
  const details = [invocation.ErrorCode, invocation.ErrorInfo, lastLine].filter(Boolean).join(", ");
  // The agent also reports an exit code for a command that it has killed.
  if (status !== "Failed" || !exitCode) return { problem: `the command ended with status ${status}: ${details}` };

  const interruption = interruptions[exitCode];
  if (interruption !== undefined) return { problem: interruption };

  const cause = lastLine === "" ? details : lastLine;
  return { problem: `the command ended with status Failed (exit code ${exitCode}): ${cause}`, ran: true };
}
