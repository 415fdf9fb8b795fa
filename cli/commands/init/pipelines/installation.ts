import { existsSync, readFileSync } from "fs";
import { dirname, isAbsolute, join, relative, resolve } from "path";
import { throwAsUsageError } from "../../../framework/command";
import {
  findLockedSource,
  findLockfile,
  findMissingSdk,
  Installation,
  planInstallation,
} from "../../../project/packages";
import { Warn } from "../model";
import { PipelineArgs } from "./model";

/** @throws UsageError if the project uses a package manager that the pipelines do not support */
export function planRunnerInstallation(
  project: string,
  root: string,
): Pick<PipelineArgs, "installation" | "pnpmVersion"> {
  let installation: Installation;
  try {
    installation = planInstallation(project);
  } catch (error) {
    return throwAsUsageError(error);
  }

  const { directory, command } = installation;
  return {
    installation: { directory: relative(root, directory) || ".", command },
    pnpmVersion: command[0] === "pnpm" ? findPnpmVersion(directory) : undefined,
  };
}

/** Returns the version that package.json asks for, or else the one that installed the packages. */
function findPnpmVersion(directory: string): string {
  const files = ["package.json", "node_modules/.modules.yaml"].map((name) => join(directory, name));
  const text = files.map((file) => (existsSync(file) ? readFileSync(file, "utf8") : "")).join("\n");

  return /packageManager"?: *"?pnpm@(\d+\.\d+\.\d+)/.exec(text)?.[1] ?? "10";
}

/** The jobs install from a lockfile, on a runner that has only the repository. */
export function warnAboutLockfile(project: string, root: string, warn: Warn): void {
  const lockfile = findLockfile(project);
  if (lockfile === undefined) {
    warn("the pipelines need a package-lock.json in this directory. Run `npm install`, and commit that file");
    return;
  }

  const sdk = findMissingSdk(project);
  if (sdk !== undefined) {
    warn(`Pulumi cannot find its SDK in this project. Run \`pnpm add ${sdk}\`, and commit the result`);
  }

  const tarball = /^file:(.+)/.exec(findLockedSource(lockfile) ?? "")?.[1];
  if (tarball === undefined) return;

  if (isAbsolute(tarball) || relative(root, resolve(dirname(lockfile.path), tarball)).startsWith("..")) {
    warn(
      `a pipeline cannot install ${tarball}. Copy it into the repository, and run \`${lockfile.manager} install\` with the copy`,
    );
  }
}
