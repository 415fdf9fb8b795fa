import { readFileSync } from "fs";
import { join } from "path";
import { formatDocsPath } from "../../../lib/util/hints";

/** A PGP public key and the fingerprint that it is expected to have. */
export interface SigningKey {
  /** The ASCII-armored key. */
  readonly armored: string;
  /** The fingerprint of the primary key, in hex. Spaces are ignored. */
  readonly fingerprint: string;
}

/** HashiCorp's release signing key. Its source is documented in docs/contributing/assumptions/consul.md. */
export const hashicorpKey: SigningKey = {
  armored: readFileSync(join(__dirname, "hashicorp.asc"), "utf8"),
  fingerprint: "C874 011F 0AB4 0511 0D02 1055 3436 5D94 72D7 468F",
};

/**
 * Verifies a detached PGP signature.
 * @throws if the key does not match its fingerprint, or the data was not signed with this key while it was valid
 */
export async function verifySignature(data: Uint8Array, signature: Uint8Array, key: SigningKey): Promise<void> {
  // Imported lazily, because only this function needs the package.
  const openpgp = await import("openpgp");

  const publicKey = (await openpgp.readKey({ armoredKey: key.armored })).toPublic();
  const fingerprint = publicKey.getFingerprint();
  const expectedFingerprint = key.fingerprint.replace(/\s/g, "").toLowerCase();
  if (fingerprint !== expectedFingerprint) {
    throw new Error(`the bundled signing key has fingerprint ${fingerprint}, expected ${expectedFingerprint}`);
  }

  const message = await openpgp.createMessage({ binary: data });
  const parsedSignature = await openpgp.readSignature({ binarySignature: signature }).catch((cause: unknown) => {
    throw new Error(`the signature file is not a valid PGP signature (${(cause as Error).message})`, { cause });
  });
  const { signatures } = await openpgp.verify({
    message,
    signature: parsedSignature,
    verificationKeys: publicKey,
    format: "binary",
    // A renewed key has only its latest self-signatures. Like gpg, accept a signature that is older than those.
    config: { allowInsecureVerificationWithReformattedKeys: true },
  });

  const [result] = signatures;
  if (result === undefined) throw new Error("the signature file contains no signature");

  try {
    await result.verified;
  } catch (cause) {
    const expiry = await publicKey.getExpirationTime();
    const isExpired = expiry instanceof Date && expiry.getTime() <= Date.now();
    if (!isExpired) throw cause;

    throw new Error(
      `${(cause as Error).message}; the bundled signing key expired on ${expiry.toISOString().slice(0, 10)}: ` +
        `replace it with the renewed key, see ${formatDocsPath("contributing/assumptions/consul.md#versions")}`,
      { cause },
    );
  }
}
