import { execFile } from "child_process";
import { existsSync, readFileSync } from "fs";
import { createRequire } from "module";
import { isAbsolute, join, resolve } from "path";
import { promisify } from "util";
import { formatDocsPath, packaged } from "../../../lib/util/hints";
import { UsageError } from "../../framework/command";
import { bundledProgramEntry, runsBundledProgram } from "../../project/bundled-program";
import { findMissingSdk, listNpmOptions } from "../../project/packages";
import { programDir, projectDir } from "../../project/paths";
import { hasProjectFile, readProject } from "../../project/stack-file";

const packageName = "consul-alicloud";
/** CommonJS even if the directory's package.json has "type": "module". */
const entryFile = "consul.cjs";

const projectFile = `name: consul
description: HashiCorp Consul on Alibaba Cloud
runtime:
  name: nodejs
  options:
    typescript: false
main: ${entryFile}
`;

/** What the directory lacks before `pulumi up` can deploy a stack file. A clone lacks nothing. */
export interface ProjectSetup {
  readonly name: string;
  /** Contents by file name. */
  readonly files: Readonly<Record<string, string>>;
  readonly install: InstallCommand | undefined;
}

/** Adds a package that the project lacks. */
export interface InstallCommand {
  readonly name: string;
  readonly manager: "npm" | "pnpm";
  readonly options: readonly string[];
  readonly source: string;
}

/** @throws UsageError if the directory has a program that does not read stack files */
export function planProjectSetup(): ProjectSetup {
  if (!packaged) return { name: readProject().name, files: {}, install: undefined };

  const hasFile = (name: string) => existsSync(join(projectDir, name));
  const install = planInstall();

  if (hasProjectFile()) {
    const { name, main } = readProject();
    if (hasFile("Pulumi.json")) {
      throw new UsageError("`init` writes stack files in YAML. Convert Pulumi.json to Pulumi.yaml");
    }
    if (runsBundledProgram(projectDir, main)) return { name, files: {}, install };

    throw new UsageError(
      "this Pulumi project has a program of its own, which would not read the stack file. Run `init` in an empty " +
        `directory, or pass --dry-run and use the printed settings as arguments of ConsulCluster (${formatDocsPath("operations/library.md")})`,
    );
  }

  const files: Record<string, string> = { "Pulumi.yaml": projectFile, [entryFile]: bundledProgramEntry };
  if (!hasFile("package.json")) files["package.json"] = '{\n  "name": "consul",\n  "private": true\n}\n';
  if (!hasFile(".gitignore")) files[".gitignore"] = "node_modules/\n";
  return { name: "consul", files, install };
}

function planInstall(): InstallCommand | undefined {
  if (!isInstalled()) {
    const source = findPackageSource();
    return { name: packageName, manager: "npm", options: listNpmOptions(source), source: `${packageName}@${source}` };
  }

  const source = findMissingSdk(projectDir);
  return source === undefined ? undefined : { name: "the Pulumi SDK", manager: "pnpm", options: [], source };
}

function isInstalled(): boolean {
  try {
    createRequire(join(projectDir, entryFile)).resolve(packageName);
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns where npx got this copy of the package from, which its cache records like any other project. Installing by
 * name alone could fetch a different package.
 */
function findPackageSource(): string {
  const installRoot = resolve(programDir, "../../..");
  const manifest = join(installRoot, "package.json");
  const { dependencies } = JSON.parse(existsSync(manifest) ? readFileSync(manifest, "utf8") : "{}") as {
    dependencies?: Record<string, string>;
  };

  const source = dependencies?.[packageName];
  if (source === undefined) {
    throw new UsageError(`${packageName} is not installed in this directory. Run \`npm install\` with it here first`);
  }

  const path = /^file:(.*)/.exec(source)?.[1];
  return path === undefined || isAbsolute(path) ? source : `file:${resolve(installRoot, path)}`;
}

export function formatInstallCommand({ manager, options, source }: InstallCommand): string {
  return [manager, manager === "npm" ? "install" : "add", ...options, `'${source}'`].join(" ");
}

export async function installPackage({ manager, options, source }: InstallCommand): Promise<void> {
  const args = manager === "npm" ? ["install", "--prefix", projectDir, "--no-audit", "--no-fund"] : ["add"];
  try {
    await promisify(execFile)(manager, [...args, ...options, source], { cwd: projectDir });
  } catch (cause) {
    const { stdout = "", stderr = "", message } = cause as Error & { stdout?: string; stderr?: string };
    throw new Error(`${manager} install failed: ${stderr.trim() || stdout.trim() || message}`, { cause });
  }
}
