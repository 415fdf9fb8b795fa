import type { Progress } from "../../tools/progress";
import { downloadFile, downloadIdleTimeoutMs, findChecksum, releaseFiles, sha256 } from "../../tools/release";
import { SigningKey, verifySignature } from "./signature";

export interface VerifiedRelease {
  /** The zip, the checksums and their signature, by file name, in the order in which to publish them. */
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** SHA-256 of the zip. */
  readonly checksum: string;
}

/**
 * Downloads a release and verifies its signature and checksum.
 * @param platform such as linux_amd64
 * @throws if a download or a verification fails
 */
export async function downloadVerifiedRelease(
  source: string,
  version: string,
  platform: string,
  key: SigningKey,
  progress: Progress,
): Promise<VerifiedRelease> {
  const baseUrl = `${source.replace(/\/$/, "")}/${version}`;
  const sumsName = releaseFiles.sums(version);
  const signatureName = releaseFiles.signature(version);
  const zipName = releaseFiles.zip(version, platform);

  const sums = await downloadReleaseFile(baseUrl, sumsName, progress);
  const signature = await downloadReleaseFile(baseUrl, signatureName, progress);
  await verifySignature(sums, signature, key).catch((cause: unknown) => {
    const reason = (cause as Error).message;
    throw new Error(`${baseUrl}/${sumsName} is not signed by HashiCorp's key (${reason}). Nothing was written`, {
      cause,
    });
  });
  progress(`${sumsName} has a valid signature from ${key.fingerprint}`);

  const expected = findChecksum(Buffer.from(sums).toString(), zipName);
  if (expected === undefined) throw new Error(`${baseUrl}/${sumsName} does not list ${zipName}. Check --arch`);

  const zip = await downloadReleaseFile(baseUrl, zipName, progress);
  const checksum = sha256(zip);
  if (checksum !== expected) {
    throw new Error(
      `checksum mismatch for ${baseUrl}/${zipName}: expected ${expected}, got ${checksum}. Nothing was written`,
    );
  }

  // The zip comes first, so that a server which finds the checksums also finds the zip.
  const files = new Map([
    [zipName, zip],
    [sumsName, sums],
    [signatureName, signature],
  ]);
  return { files, checksum };
}

async function downloadReleaseFile(baseUrl: string, name: string, progress: Progress): Promise<Uint8Array> {
  try {
    return await downloadFile(`${baseUrl}/${name}`, downloadIdleTimeoutMs, (percentage) =>
      progress(`${name} ${percentage}`),
    );
  } catch (error) {
    const { message, cause } = error as Error & { cause?: Error };
    throw new Error(`cannot download ${baseUrl}/${name} (${cause?.message ?? message}). Check --version and --from`, {
      cause: error,
    });
  }
}
