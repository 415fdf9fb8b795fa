import { existsSync, renameSync, rmSync, writeFileSync } from "fs";
import { basename, resolve } from "path";
import { buffer } from "stream/consumers";
import { pack } from "tar-stream";
import { gzipSync } from "zlib";
import { formatCompactTimestamp } from "../../../lib/util/timestamp";
import { Deployment, openServersDeployment } from "../../deployment/deployment";
import { showProgress } from "../../framework/output";
import { listKnownSecrets } from "../../redaction/known-secrets";
import { redact } from "../../../lib/util/redact";
import { collectDebugBundle, DebugBundle } from "./collect";

export interface Bundle {
  /** Absolute path of the archive. */
  readonly file: string;
  /** The list of files in it, and of what could not be collected. */
  readonly index: string;
}

const indexFile = "contents.txt";

/**
 * Collects logs and state, redacts secrets and writes the archive.
 * @throws if the output file exists, or the servers' stack cannot be read
 */
export async function createBundle(deployment: Deployment, output: string | undefined): Promise<Bundle> {
  const now = new Date();
  const serversDeployment = await openServersDeployment(deployment);

  const timestamp = formatCompactTimestamp(now);
  const file = resolve(output ?? `consul-${deployment.name}-${timestamp}.tar.gz`);
  if (existsSync(file)) throw new Error(`${file} already exists. Choose another file with --output`);

  const collected = await collectDebugBundle(deployment, serversDeployment, showProgress);
  const unredacted = new Map([...collected.files, [indexFile, formatIndex(deployment.name, collected, now)]]);
  const files = redact(unredacted, [deployment, serversDeployment].flatMap(listKnownSecrets));

  await writeArchive(file, files);
  return { file, index: files.get(indexFile) ?? "" };
}

function formatIndex(stackName: string, { files, missing }: DebugBundle, now: Date): string {
  const lines = [
    `Consul debug bundle of stack ${stackName}, ${now.toISOString()}. Secrets are replaced with [secret].`,
    "",
    ...[...files.keys()].sort(),
  ];
  if (missing.length > 0) lines.push("", "Missing:", ...missing.map((item) => `- ${item}`));

  return `${lines.join("\n")}\n`;
}

/** Writes a .tar.gz atomically. */
async function writeArchive(file: string, files: ReadonlyMap<string, string>): Promise<void> {
  const topFolder = basename(file).replace(/\.tar\.gz$|\.tgz$/, "");
  const archive = pack();
  for (const [path, text] of files) archive.entry({ name: `${topFolder}/${path}` }, text);
  archive.finalize();
  const bytes = gzipSync(await buffer(archive as AsyncIterable<Buffer>));

  const partialFile = `${file}.partial`;
  try {
    writeFileSync(partialFile, bytes, { mode: 0o600 });
    renameSync(partialFile, file);
  } finally {
    rmSync(partialFile, { force: true });
  }
}
