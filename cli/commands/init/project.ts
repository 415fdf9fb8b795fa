import { execFile } from "child_process";
import { existsSync, readFileSync } from "fs";
import { createRequire } from "module";
import { isAbsolute, join, resolve } from "path";
import { promisify } from "util";
import { formatDocsPath, packaged } from "../../../lib/hints";
import { UsageError } from "../../framework/command";
import { bundledProgramEntry, runsBundledProgram } from "../../project/bundled-program";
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
  /** The argument of `npm install`, if the package is not installed in the project. */
  readonly install: string | undefined;
}

/** @throws UsageError if the directory has a program that does not read stack files */
export function planProjectSetup(): ProjectSetup {
  if (!packaged) return { name: readProject().name, files: {}, install: undefined };

  const hasFile = (name: string) => existsSync(join(projectDir, name));
  const install = isInstalled() ? undefined : findPackageSource();

  if (hasProjectFile()) {
    const { name, main } = readProject();
    if (hasFile("Pulumi.yaml") && runsBundledProgram(projectDir, main)) return { name, files: {}, install };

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
  return `${packageName}@${path === undefined || isAbsolute(path) ? source : `file:${resolve(installRoot, path)}`}`;
}

export async function installPackage(source: string): Promise<void> {
  try {
    await promisify(execFile)("npm", ["install", "--prefix", projectDir, "--no-audit", "--no-fund", source]);
  } catch (cause) {
    const { stderr = "", message } = cause as Error & { stderr?: string };
    throw new Error(`npm install failed: ${stderr.trim() || message}`, { cause });
  }
}
