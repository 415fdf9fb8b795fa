import type { State } from "../../../components/pulumi/decrypted-state";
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
