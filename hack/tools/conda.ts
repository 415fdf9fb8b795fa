import { execFile } from "child_process";
import { rm, writeFile } from "fs/promises";
import { homedir } from "os";
import { join } from "path";
import { promisify } from "util";
import { getCacheHome } from "../../cli/tools/go-build";
import { createOnce } from "../../cli/tools/lock";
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

  // An environment cannot be renamed into place, so a file marks it as complete.
  const marker = join(environment, ".complete");
  const onWait = () => progress(`waiting for another installation to finish before installing ${name}`);

  await createOnce(marker, { lockFile: join(root, "lock"), onWait }, async () => {
    progress(`installing ${name} ${version} from conda-forge (first run only)`);
    await rm(environment, { recursive: true, force: true });

    const location = ["--root-prefix", root, "--prefix", environment];
    const source = ["--override-channels", "--channel", "conda-forge", `${name}==${version}`];
    try {
      await promisify(execFile)(micromamba, ["create", "--yes", "--quiet", ...location, ...source], {
        timeout: installTimeoutMs,
      });
    } catch (cause) {
      const { stderr = "", message } = cause as Error & { stderr?: string };
      const reason = (stderr.trim() || message).replace(/\s+/g, " ").slice(-500);
      throw new Error(`failed to install ${name} ${version} from conda-forge: ${reason}`, { cause });
    }

    await writeFile(marker, "");
  });
  return join(environment, "bin");
}
