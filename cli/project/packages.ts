import { existsSync, readFileSync } from "fs";
import { basename, dirname, join } from "path";
import { packaged } from "../../lib/util/hints";
import { readProject } from "./stack-file";

// Finds out how a project's packages are installed. In a workspace, the lockfile and node_modules are above the project.

const packageName = "consul-alicloud";

const managersByLockfile = {
  "npm-shrinkwrap.json": "npm",
  "package-lock.json": "npm",
  "pnpm-lock.yaml": "pnpm",
  "yarn.lock": "yarn",
  "bun.lock": "bun",
  "bun.lockb": "bun",
} as const;

export interface Lockfile {
  readonly path: string;
  readonly manager: (typeof managersByLockfile)[keyof typeof managersByLockfile];
}

/** How to install exactly the locked packages. */
export interface Installation {
  readonly directory: string;
  readonly command: readonly [manager: "npm" | "pnpm", ...args: string[]];
}

/** Returns a directory and its parents, up to the root of its git repository. */
function listParents(directory: string): string[] {
  const isRoot = existsSync(join(directory, ".git")) || dirname(directory) === directory;
  return isRoot ? [directory] : [directory, ...listParents(dirname(directory))];
}

/** Returns the project's lockfile, or that of its workspace. Among several, `packagemanager` in Pulumi.yaml decides. */
export function findLockfile(project: string): Lockfile | undefined {
  const lockfiles = listParents(project).flatMap((directory) =>
    Object.entries(managersByLockfile)
      .map(([name, manager]) => ({ path: join(directory, name), manager }))
      .filter(({ path }) => existsSync(path))
      // A parent directory may belong to an unrelated application.
      .filter(({ path }) => directory === project || readFileSync(path, "utf8").includes(packageName)),
  );
  if (lockfiles.length < 2) return lockfiles[0];

  // A Yarn or Bun project that also has npm's lockfile is installed with that.
  const { packageManager } = readProject(project);
  const isPreferred = ({ manager }: Lockfile): boolean => manager === packageManager && /^p?npm$/.test(manager);
  return lockfiles.find(isPreferred) ?? lockfiles[0];
}

/** Returns where an npm or pnpm lockfile takes this package from, such as `file:a.tgz`, relative to the lockfile. */
export function findLockedSource({ path, manager }: Lockfile): string | undefined {
  const pattern =
    manager === "npm"
      ? /node_modules\/consul-alicloud": \{[^{}]*?"resolved": "([^"]+)"/
      : /^ {2}'?consul-alicloud@(file:.+?)'?:\r?$/m;
  return pattern.exec(readFileSync(path, "utf8"))?.[1];
}

/** @throws if the project uses another package manager than npm or pnpm */
export function planInstallation(project: string): Installation {
  const lockfile = findLockfile(project);
  if (lockfile === undefined) return { directory: project, command: ["npm", "ci"] };

  const { path, manager } = lockfile;
  const directory = dirname(path);
  if (manager === "pnpm") return { directory, command: ["pnpm", "install", "--frozen-lockfile"] };
  if (manager === "npm") return { directory, command: ["npm", "ci", ...listNpmOptions(findLockedSource(lockfile))] };

  throw new Error(
    `this project uses ${manager} (${basename(path)}), but the pipelines install with npm or pnpm. Install it with ` +
      "one of those, and commit that lockfile",
  );
}

/** npm 12 installs from git or from a URL only if allowed to. Earlier releases ignore an option that they do not know. */
export function listNpmOptions(source: string | undefined = ""): string[] {
  if (/^(git[+:@]|github:|gitlab:|bitbucket:)/.test(source)) return ["--allow-git=root"];
  return /^https?:/.test(source) ? ["--allow-remote=root"] : [];
}

/** Returns the directory of a package as the project's program resolves it. Ignores NODE_PATH, which `pnpm exec` sets. */
function findInstalledPackage(project: string, name: string): string | undefined {
  return listParents(project)
    .map((directory) => join(directory, "node_modules", name))
    .find((path) => existsSync(path));
}

/**
 * pnpm installs the Pulumi SDK for this package, but not where Pulumi looks for it.
 * @returns the argument of the `pnpm add` that the project needs, if any. The program must have only one copy of the SDK
 */
export function findMissingSdk(project: string): string | undefined {
  const sdk = "@pulumi/pulumi";
  if (findLockfile(project)?.manager !== "pnpm" || findInstalledPackage(project, sdk) !== undefined) return undefined;

  return `${sdk}@${(require("@pulumi/pulumi/package.json") as { version: string }).version}`;
}

/** Returns the policy pack of the release that a project has installed. The first releases had none. */
export function findPolicyPack(project: string): string | undefined {
  const pack = packaged ? findInstalledPackage(project, `${packageName}/dist/policy`) : join(project, "policy");
  return pack !== undefined && existsSync(join(pack, "PulumiPolicy.yaml")) ? pack : undefined;
}
