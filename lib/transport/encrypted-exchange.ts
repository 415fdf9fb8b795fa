import { createPublicKey, diffieHellman, generateKeyPairSync, randomUUID } from "crypto";
import { gunzipSync, gzipSync } from "zlib";
import { chunk, mapConcurrently } from "../util/collections";
import { Command, renderPlainCommand, ScriptCall } from "../consul/commands";
import { failOver, selectLastError, toError } from "../util/failover";
import { decrypt, encrypt } from "../util/openssl-cipher";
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

/** One exchange with one node. */
interface Exchange {
  readonly id: string;
  /** Secret. */
  readonly key: string;
  readonly environment?: ScriptCall["environment"];
}

/** What exchange.sh reports, before it runs anything, if the node has a different key. */
const wrongKeyMessage = "exchange: cannot decrypt the script";

/** Runs a shell script of any size on a node and returns its output. A small exchange takes one remote command. */
export async function exchange(args: ExchangeArgs, node: Host, script: string): Promise<string> {
  const { managementToken } = args;
  const key = managementToken ?? randomUUID();
  const environment: Exchange["environment"] = managementToken === undefined ? { CONTENTS_KEY: key } : {};

  try {
    return await runExchange(args, node, { id: randomUUID(), key, environment }, script);
  } catch (error) {
    // During a rotation, servers get the new management token before the stack's outputs do.
    if (!(error as Error).message.includes(wrongKeyMessage)) throw error;
    return runExchange(args, node, await agreeOnKey(args.transport, node), script);
  }
}

/**
 * Like `runOnAnyHost`, but the command's secret files are encrypted with a key that only this process and the host know.
 * This works whichever management token the host has, and hides them from anyone who has that token.
 */
export function runWithOneTimeKey(
  transport: ExchangeArgs["transport"],
  hosts: readonly Host[],
  command: Command,
): Promise<string> {
  const args = { transport, limits: cloudAssistantLimits };

  const run = async (host: Host): Promise<string> =>
    runExchange(args, host, await agreeOnKey(transport, host), renderPlainCommand(command));
  return failOver(
    hosts,
    (host) => run(host).catch(toError),
    selectLastError("no server is available to run the command"),
  );
}

/** An ephemeral ECDH exchange, so the history of commands holds only public keys. */
async function agreeOnKey(transport: ExchangeArgs["transport"], node: Host): Promise<Exchange> {
  const id = randomUUID();
  const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const args = ["key", id, publicKey.export({ type: "spki", format: "pem" })];

  const printed = await runOnAnyHost(transport, [node], [{ script: "transport/exchange.sh", args }]);
  if (!printed.includes("BEGIN PUBLIC KEY")) throw createOutputError(node, printed);

  return { id, key: diffieHellman({ privateKey, publicKey: createPublicKey(printed) }).toString("base64") };
}

function createOutputError({ name }: Host, printed: string): Error {
  return new Error(`${name}: unexpected output ${JSON.stringify(printed.slice(0, 200))}`);
}

async function runExchange(
  { transport, limits }: ExchangeArgs,
  node: Host,
  { id, key, environment = {} }: Exchange,
  script: string,
): Promise<string> {
  const run = (calls: readonly (readonly string[])[]): Promise<string> => {
    const command = calls.map((args): ScriptCall => ({ script: "transport/exchange.sh", args, environment }));
    return runOnAnyHost(transport, [node], command, commandTimeoutSeconds);
  };

  const parts = chunk(encrypt(gzipSync(script), key), limits.input);
  const lastPart = parts.pop() ?? "";
  const uploads = parts.map((part, i) => ["part", id, String(i), part]);
  await mapConcurrently(chunk(uploads, limits.calls), maxConcurrentCommands, run);

  const printed = await run([["run", id, String(parts.length), lastPart, String(limits.output)]]);
  const [, length, beginning = ""] = /^(\d+)\n(\S*)\s*$/.exec(printed) ?? [];
  if (length === undefined) throw createOutputError(node, printed);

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
