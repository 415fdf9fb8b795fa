import { execFile } from "child_process";
import { existsSync } from "fs";
import { mkdir, rm, writeFile } from "fs/promises";
import { homedir } from "os";
import { join } from "path";
import { promisify } from "util";
import { getCacheHome } from "../../cli/tools/go-build";
import { acquireLock } from "../../cli/tools/lock";
import { Progress } from "../../cli/tools/progress";

/** A conda-forge package at an exact version. */
export interface CondaPackage {
  readonly name: string;
  readonly version: string;
}

const installTimeoutMs = 10 * 60_000;

/**
 * Installs a package from conda-forge into its own environment under `${XDG_CACHE_HOME:-~/.cache}/consul-alicloud/conda`,
 * unless it is already there. Only one installation runs at a time; a second caller waits and reuses the result.
 *
 * @param micromamba path of the micromamba binary
 * @returns the environment's `bin` directory
 * @throws with micromamba's output if the installation fails
 */
export async function installCondaPackage(
  micromamba: string,
  { name, version }: CondaPackage,
  progress: Progress,
): Promise<string> {
  const root = join(getCacheHome(process.env, homedir()), "consul-alicloud", "conda");
  const environment = join(root, "envs", `${name}-${version}`);
  const binDir = join(environment, "bin");

  // An environment cannot be renamed into place, so a file marks it as complete.
  const marker = join(environment, ".complete");
  if (existsSync(marker)) return binDir;

  await mkdir(root, { recursive: true });
  const unlock = await acquireLock(join(root, "lock"), () =>
    progress(`waiting for another installation to finish before installing ${name}`),
  );

  try {
    if (existsSync(marker)) return binDir;

    progress(`installing ${name} ${version} from conda-forge (first run only)`);
    await rm(environment, { recursive: true, force: true });
    const location = ["--root-prefix", root, "--prefix", environment];
    const source = ["--override-channels", "--channel", "conda-forge", `${name}==${version}`];
    await promisify(execFile)(micromamba, ["create", "--yes", "--quiet", ...location, ...source], {
      timeout: installTimeoutMs,
    });

    await writeFile(marker, "");
    return binDir;
  } catch (cause) {
    const { stderr = "", message } = cause as Error & { stderr?: string };
    const reason = (stderr.trim() || message).replace(/\s+/g, " ").slice(-500);
    throw new Error(`failed to install ${name} ${version} from conda-forge: ${reason}`, { cause });
  } finally {
    await unlock();
  }
}
