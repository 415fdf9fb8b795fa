import { ok } from "assert/strict";
import { getStackOutputs } from "../../../cli/deployment/state";
import { parseState, State } from "../../../components/pulumi/decrypted-state";
import { encodeGossipKey, formatTokenUuid } from "../../../lib/consul/config/secrets";

/** Lists the keys and tokens that a stack has generated, each in the forms in which it is used, by resource name. */
export function listCredentials(state: State): [string, string[]][] {
  return state.flatMap(({ urn, type, outputs = {} }): [string, string[]][] => {
    const name = urn.split("::").at(-1) ?? "";
    const hex = String(outputs.result);

    if (type.endsWith(":RandomPassword")) return [[name, [hex, formatTokenUuid(hex), encodeGossipKey(hex)]]];
    return type.endsWith(":PrivateKey") ? [[name, String(outputs.privateKeyPem).split("\n").slice(1, 2)]] : [];
  });
}

/**
 * Reads an output as `pulumi stack output` would print it, also a secret one that the stack does not export.
 * @param runPulumi takes the arguments, and returns the output
 * @param stack defaults to the selected one
 */
export async function readStoredOutput(
  runPulumi: (args: string) => Promise<string>,
  name: string,
  stack?: string,
): Promise<string> {
  const json = await runPulumi(`stack export ${stack === undefined ? "" : `-s ${stack}`} --show-secrets 2>/dev/null`);
  const value = getStackOutputs(parseState(json))[name];

  ok(value !== undefined, `there is no output ${name}`);
  return (typeof value === "string" ? value : JSON.stringify(value)).trim();
}
