import { randomUUID } from "crypto";
import { gunzipSync, gzipSync } from "zlib";
import { chunk, mapConcurrently } from "../collections";
import { decrypt, encrypt, ScriptCall } from "../consul/commands";
import { Host, runOnAnyHost, Transport } from "./transport";

/** How much one remote command can carry. */
export interface CommandLimits {
  /** Characters of input in one call of exchange.sh. */
  readonly input: number;
  readonly calls: number;
  /** Characters of output. */
  readonly output: number;
}

/** What fits into one invocation next to exchange.sh (lib/alicloud/cloud-assistant.ts). */
export const cloudAssistantLimits: CommandLimits = { input: 10_000, calls: 1, output: 17_800 };
/** For `kubectl exec` and local shells. Linux limits one argument to 128 KB. */
export const execLimits: CommandLimits = { input: 100_000, calls: 200, output: 200 << 20 };

const maxConcurrentCommands = 8;
const commandTimeoutSeconds = 120;

export interface ExchangeArgs {
  readonly transport: Pick<Transport, "list" | "run">;
  readonly limits: CommandLimits;
  /** The encryption key, if the nodes have this token in a file. Otherwise each command carries its key. Secret. */
  readonly managementToken?: string | undefined;
}

/** Runs a shell script of any size on a node and returns its output. A small exchange takes one remote command. */
export async function exchange(args: ExchangeArgs, node: Host, script: string): Promise<string> {
  const { transport, limits, managementToken } = args;
  const id = randomUUID();
  const key = managementToken ?? randomUUID();
  const environment: ScriptCall["environment"] = managementToken === undefined ? { CONTENTS_KEY: key } : {};
  const run = (calls: readonly (readonly string[])[]): Promise<string> => {
    const command = calls.map((args): ScriptCall => ({ script: "contents/exchange.sh", args, environment }));
    return runOnAnyHost(transport, [node], command, commandTimeoutSeconds);
  };

  const parts = chunk(encrypt(gzipSync(script), key), limits.input);
  const lastPart = parts.pop() ?? "";
  const uploads = parts.map((part, i) => ["part", id, String(i), part]);
  await mapConcurrently(chunk(uploads, limits.calls), maxConcurrentCommands, run);

  const printed = await run([["run", id, String(parts.length), lastPart, String(limits.output)]]);
  const [, length, beginning = ""] = /^(\d+)\n(\S*)\s*$/.exec(printed) ?? [];
  if (length === undefined) throw new Error(`${node.name}: unexpected output ${JSON.stringify(printed.slice(0, 200))}`);

  const offsets: number[] = [];
  for (let offset = limits.output; offset < Number(length); offset += limits.output) offsets.push(offset);
  const rest = await mapConcurrently(offsets, maxConcurrentCommands, (offset) =>
    run([["get", id, String(offset), String(limits.output)]]),
  );
  // What a failed exchange leaves behind is encrypted, and a later exchange removes it.
  if (offsets.length > 0) await run([["end", id]]).catch(() => undefined);

  const output = beginning + rest.map((piece) => piece.trim()).join("");
  if (output.length !== Number(length)) {
    throw new Error(`${node.name}: the output was truncated to ${output.length} of ${length} characters`);
  }
  return gunzipSync(decrypt(output, key)).toString();
}
