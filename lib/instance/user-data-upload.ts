// Sends user data to a running instance. The metadata service cannot deliver the user data, because ECS promises new
// user data only after a restart. Cloud Assistant retains commands, so the user data is encrypted with a random
// passphrase, and the passphrase is encrypted for a key that the instance generates for this upload. This works
// whichever tokens the instance has. The passphrase lets the first part travel in the same command that asks for that
// key.
import { createPublicKey, diffieHellman, generateKeyPairSync, randomBytes, randomUUID } from "crypto";
import { gzipSync } from "zlib";
import { chunk } from "../util/collections";
import type { CommandResult } from "../transport/transport";
import { Command } from "../consul/commands";
import { encrypt } from "../util/openssl-cipher";
import { findReferencedPrograms } from "./programs";
import { UserData } from "./user-data";

/** Characters of encrypted text that fit into one command, next to upload.sh and next to apply.sh. */
const partLength = { upload: 15_000, apply: 11_000 } as const;

/** See apply.sh. */
export type ApplyAction = "validate" | "reload" | "restart";

/**
 * Uploads user data with the programs that it refers to, and applies it. This takes two to four commands.
 * @param run runs a command on the instance
 * @returns the output of apply.sh, which `parseApplyResult` reads, or the first failure. Repeat the call to retry.
 */
export async function applyUserData(
  run: (command: Command) => Promise<CommandResult>,
  { text, config }: Pick<UserData, "text" | "config">,
  mode: ApplyAction,
): Promise<CommandResult> {
  const id = randomUUID();
  const passphrase = randomBytes(32).toString("hex");
  const programLines = findReferencedPrograms(text).map(
    ({ content }) => `#program ${gzipSync(content).toString("base64")}\n`,
  );
  const encrypted = encrypt(gzipSync(programLines.join("") + text, { level: 9 }), passphrase);

  // Even small user data needs one upload, which returns the public key.
  const split = Math.max(1, encrypted.length - partLength.apply);
  const parts = chunk(encrypted.slice(0, split), partLength.upload);
  const describePart = (index: number, part: string) => ({ UPLOAD: id, PART: String(index), TEXT: part });

  let publicKey = "";
  for (const [index, part] of parts.entries()) {
    const result = await run([
      { script: "remote/instance/upload.sh", args: [], environment: describePart(index, part) },
    ]);
    if ("problem" in result) return result;
    publicKey = result.output;
  }

  const sealed = sealPassphrase(passphrase, publicKey);
  if (sealed === undefined) {
    return { problem: `unexpected output from upload.sh: ${JSON.stringify(publicKey.slice(0, 200))}`, ran: true };
  }

  const environment = { ...describePart(parts.length, encrypted.slice(split)), ...sealed };
  return run([{ script: "remote/instance/apply.sh", args: [config, mode], environment }]);
}

/**
 * Encrypts the passphrase with the secret of an ephemeral ECDH exchange.
 * @returns the variables for apply.sh, or undefined if `instanceKey` is not a P-256 public key in PEM format
 */
function sealPassphrase(passphrase: string, instanceKey: string): { SENDER: string; KEY: string } | undefined {
  const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  let shared: Buffer;
  try {
    shared = diffieHellman({ privateKey, publicKey: createPublicKey(instanceKey) });
  } catch {
    return undefined;
  }

  return {
    SENDER: publicKey.export({ type: "spki", format: "pem" }),
    KEY: encrypt(passphrase, shared.toString("base64")),
  };
}
