import { execFile } from "child_process";
import { unzipSync } from "fflate";
import { existsSync } from "fs";
import { chmod, mkdir, rename, writeFile } from "fs/promises";
import { homedir } from "os";
import { dirname, join, resolve } from "path";
import { promisify } from "util";
import {
  isNewer,
  oldestSupportedVersion,
  recommendedVersion,
  validateRelease,
} from "../../lib/consul/versions/releases";
import { findOnPath } from "../../lib/util/executable";
import { formatCommand } from "../../lib/util/hints";
import { buildGoTool, consulTool, getCacheHome, readGoToolVersion } from "./go-build";
import type { Progress } from "./progress";
import { downloadFile, downloadIdleTimeoutMs, findChecksum, releaseFiles, sha256 } from "./release";

/** The settings that select a Consul release. */
export interface ReleaseSettings {
  readonly version: string;
  readonly downloadMirror: string;
  readonly downloadSha256: string;
  /** True if nobody chose the version, so that another supported one may replace it. */
  readonly isDefault?: boolean;
}

/** A Consul binary on this machine. */
export interface ConsulBinary {
  /** An absolute path. */
  readonly binary: string;
  readonly version: string;
}

export interface FindConsulOptions {
  readonly env: NodeJS.ProcessEnv;
  readonly progress: Progress;
  /** Builds Consul from source and returns the path of the binary. */
  readonly build: () => Promise<string>;
  /** Milliseconds to wait for the checksums, which show whether the mirror is reachable. */
  readonly timeout: number;
}

const unknownVersion = "(unknown version)";

const installHint =
  `download a release from a reachable mirror with ${formatCommand("start", "--config downloadMirror=URL")}, ` +
  "or use an installed binary with CONSUL_BIN=FILE";

/** Extracts the release settings from a local stack's configuration. */
export function getReleaseSettings(config: Readonly<Record<string, string>>): ReleaseSettings {
  const getSetting = (key: keyof ReleaseSettings) => config[`consul:${key}`] ?? "";
  return {
    version: getSetting("version"),
    downloadMirror: getSetting("downloadMirror"),
    downloadSha256: getSetting("downloadSha256"),
    isDefault: getSetting("version") === recommendedVersion,
  };
}

/**
 * Finds a Consul binary of the configured version. Tries, in order: CONSUL_BIN, PATH, the download cache, the official
 * release, and a source build of the version pinned in cli/tools/consul.
 *
 * In place of a default version, a different supported one from CONSUL_BIN, PATH or the source build is accepted.
 *
 * @throws if CONSUL_BIN has the wrong version, a download has the wrong checksum, or every source fails
 */
export async function findConsul(
  release: ReleaseSettings,
  options: Partial<FindConsulOptions> = {},
): Promise<ConsulBinary> {
  const progress = options.progress ?? (() => undefined);
  const build = options.build ?? (() => buildGoTool({ ...consulTool, skipHint: installHint }, progress));
  const { env = process.env, timeout = 3000 } = options;
  const { version, isDefault = false } = release;

  if (env.CONSUL_BIN) return validateConsulBin(env.CONSUL_BIN, release);

  const installed = await findInstalledConsul(env.PATH ?? "");
  if (installed?.version === version) return installed;

  let mismatch = "";
  if (installed) {
    mismatch = `${installed.binary} is Consul ${installed.version}, but consul:version is ${version}; `;
    progress(`${mismatch}trying other sources`);
  }

  const cached = join(getCacheHome(env, homedir()), "consul-alicloud", "consul", version, "consul");
  if (existsSync(cached)) return { binary: cached, version };

  const downloaded = await downloadRelease(release, timeout, progress);
  if (downloaded) {
    await writeExecutable(cached, downloaded);
    return { binary: cached, version };
  }

  if (installed && isDefault && isSupportedVersion(installed.version)) {
    progress(`Using Consul ${installed.version} from ${installed.binary} instead of ${version}`);
    return installed;
  }

  const buildableVersion = readGoToolVersion(consulTool);
  if (version !== buildableVersion && !isDefault) {
    throw new Error(
      `${mismatch}cannot download Consul ${version}, and only ${buildableVersion} can be built from source; ` +
        installHint,
    );
  }

  if (version !== buildableVersion) {
    progress(`Using Consul ${buildableVersion} instead of ${version}: later versions need closed-source modules`);
  }

  const binary = await build().catch((error: unknown) => {
    throw new Error(`${mismatch}${(error as Error).message}; ${installHint}`, { cause: error });
  });
  return { binary, version: buildableVersion };
}

/** Returns the version that a binary reports, such as 2.0.1. */
export async function getBinaryVersion(binary: string): Promise<string> {
  const { stdout } = await promisify(execFile)(binary, ["version"], { timeout: 20_000 });
  return /^Consul v(\S+)/.exec(stdout)?.[1] ?? unknownVersion;
}

async function findInstalledConsul(path: string): Promise<ConsulBinary | undefined> {
  const binary = findOnPath("consul", path);
  if (binary === undefined) return undefined;

  return { binary, version: await getBinaryVersion(binary).catch(() => unknownVersion) };
}

/** @throws if the binary that CONSUL_BIN names cannot be run or has the wrong version */
async function validateConsulBin(consulBin: string, release: ReleaseSettings): Promise<ConsulBinary> {
  const { version: configuredVersion, isDefault = false } = release;
  const binary = resolve(consulBin);
  const version = await getBinaryVersion(binary).catch((error: unknown) => {
    throw new Error(
      `CONSUL_BIN=${consulBin} cannot be run (${describeExecError(error as NodeJS.ErrnoException)}): ` +
        `set CONSUL_BIN to a Consul ${configuredVersion} binary`,
      { cause: error },
    );
  });

  if (version === configuredVersion || (isDefault && isSupportedVersion(version))) return { binary, version };
  throw new Error(
    `CONSUL_BIN=${consulBin} is Consul ${version}, but consul:version is ${configuredVersion}: ` +
      "set CONSUL_BIN to a binary of that version",
  );
}

function describeExecError({ code, message }: NodeJS.ErrnoException): string {
  if (code === "ENOENT") return "no such file";
  if (code === "EACCES") return "not executable";
  return message.split("\n")[0] ?? "";
}

function isSupportedVersion(version: string): boolean {
  return /^\d/.test(version) && !isNewer(oldestSupportedVersion, version) && validateRelease(version) === undefined;
}

/** Writes through a temporary file, so that a concurrent start never runs a partial binary. */
async function writeExecutable(path: string, content: Uint8Array): Promise<void> {
  const temporary = `${path}.${process.pid}`;
  await mkdir(dirname(path), { recursive: true });
  await writeFile(temporary, content);
  await chmod(temporary, 0o755);
  await rename(temporary, path);
}

/**
 * Downloads the official release and extracts the binary.
 * @returns undefined if the release cannot be downloaded
 * @throws if the checksum does not match or the archive has no binary
 */
async function downloadRelease(
  { version, downloadMirror, downloadSha256 }: ReleaseSettings,
  timeout: number,
  progress: Progress,
): Promise<Uint8Array | undefined> {
  const architecture = process.arch === "x64" ? "amd64" : process.arch;
  const platform = `${process.platform}_${architecture}`;
  const zipName = releaseFiles.zip(version, platform);
  const baseUrl = `${downloadMirror.replace(/\/$/, "")}/${version}`;
  const zipUrl = `${baseUrl}/${zipName}`;
  // consul:downloadSha256 is the checksum of the archive that deployed servers use.
  const useConfiguredChecksum = platform === "linux_amd64" && downloadSha256 !== "";

  let archive: Uint8Array;
  let expectedChecksum: string | undefined;
  try {
    const sums = await downloadFile(`${baseUrl}/${releaseFiles.sums(version)}`, timeout);
    expectedChecksum = useConfiguredChecksum ? downloadSha256 : findChecksum(Buffer.from(sums).toString(), zipName);
    if (expectedChecksum === undefined) throw new Error(`SHA256SUMS has no entry for ${zipName}`);

    // The mirror has responded, so a pause no longer means that it is unreachable.
    const onProgress = (percentage: string): void => progress(`${zipName} ${percentage}`, true);
    archive = await downloadFile(zipUrl, downloadIdleTimeoutMs, onProgress);
  } catch (error) {
    const { message, cause } = error as Error & { cause?: Error };
    progress(`cannot download Consul from ${baseUrl} (${cause?.message ?? message})`);
    return undefined;
  }

  const checksum = sha256(archive);
  if (checksum !== expectedChecksum) {
    throw new Error(
      `checksum mismatch for ${zipUrl}: got ${checksum}, expected ${expectedChecksum}. ` +
        "The download was discarded; check consul:downloadMirror",
    );
  }

  const binary = unzipSync(archive, { filter: ({ name }) => name === "consul" }).consul;
  if (!binary) throw new Error(`${zipUrl} does not contain a file named "consul"; check consul:downloadMirror`);
  return binary;
}
