import { execFile } from "child_process";
import { createHash } from "crypto";
import { readdirSync, readFileSync } from "fs";
import { cp, mkdtemp, rename, rm } from "fs/promises";
import { homedir, tmpdir } from "os";
import { join, relative } from "path";
import { promisify } from "util";
import { getCacheHome } from "../../cli/tools/go-build";
import { createOnce } from "../../cli/tools/lock";

/** A client of docs/reference/clients.md. */
type Client = "dubbo" | "micronaut" | "spring-caller" | "spring-gateway" | "spring-grpc" | "patroni";

/** An application that must be compiled, or have its dependencies installed, before it can run. */
export type Example =
  | "spring-app"
  | `spring-stock${"" | "-2.2" | "-3.1" | "-3.1.4" | "-4.3" | "-5.0"}`
  | "python-app"
  | "go-app"
  | "node-app"
  | Client;

interface Recipe {
  /** The source directory in the repository. Defaults to `examples/NAME`. */
  readonly directory?: string;
  /** Commands that print the toolchain's versions. If one fails, the toolchain is considered not installed. */
  readonly versionCommands: readonly (readonly string[])[];
  /** The build command, which runs in a copy of the example's directory. */
  readonly build: readonly string[];
  /** Path of the runnable artifact, relative to that directory. */
  readonly artifact: string;
}

const maven: Recipe = {
  versionCommands: [
    ["mvn", "--version"],
    ["java", "-version"],
  ],
  build: ["mvn", "--quiet", "--batch-mode", "package"],
  artifact: "target/orders.jar",
};

/** Leaves `classes` and `dependency/*` for the class path. */
const mavenClasses: Recipe = {
  ...maven,
  build: ["mvn", "--quiet", "--batch-mode", "compile", "dependency:copy-dependencies"],
  artifact: "target",
};

const pip: Recipe = {
  versionCommands: [
    ["python3", "--version"],
    ["python3", "-m", "pip", "--version"],
  ],
  build: ["python3", "-m", "pip", "install", "--quiet", "--target", "lib", "--requirement", "requirements.txt"],
  artifact: ".",
};

const npm: Recipe = {
  versionCommands: [
    ["node", "--version"],
    ["npm", "--version"],
  ],
  build: ["npm", "ci", "--ignore-scripts"],
  artifact: ".",
};

const recipes: Readonly<Record<Example, Recipe>> = {
  "spring-app": maven,
  "spring-stock": maven,
  "spring-stock-2.2": { ...maven, directory: "examples/spring-stock", build: [...maven.build, "--file=pom-2.2.xml"] },
  "spring-stock-3.1": { ...maven, directory: "examples/spring-stock", build: [...maven.build, "--file=pom-3.1.xml"] },
  "spring-stock-3.1.4": {
    ...maven,
    directory: "examples/spring-stock",
    build: [...maven.build, "--file=pom-3.1.xml", "-Dspring-cloud.version=2021.0.8"],
  },
  "spring-stock-4.3": { ...maven, directory: "examples/spring-stock", build: [...maven.build, "--file=pom-4.3.xml"] },
  "spring-stock-5.0": { ...maven, directory: "examples/spring-stock", build: [...maven.build, "--file=pom-5.0.xml"] },
  "python-app": pip,
  "go-app": {
    versionCommands: [["go", "version"]],
    build: ["go", "build", "-mod=readonly", "-o", "orders", "."],
    artifact: "orders",
  },
  "node-app": npm,
  dubbo: { ...mavenClasses, directory: "test/support/clients/dubbo" },
  micronaut: { ...mavenClasses, directory: "test/support/clients/micronaut" },
  "spring-caller": { ...mavenClasses, directory: "test/support/clients/spring-caller" },
  "spring-gateway": { ...mavenClasses, directory: "test/support/clients/spring-gateway" },
  "spring-grpc": { ...mavenClasses, directory: "test/support/clients/spring-grpc" },
  patroni: { ...pip, directory: "test/support/clients/patroni" },
};

export const examples = Object.keys(recipes) as Example[];

/** Files in an example that are not build inputs: docs, manifests, and the output of local builds. */
const ignoredPaths = /(^|\/)(node_modules|target|lib|__pycache__|README\.md|kubernetes\.yaml)(\/|$)/;

/** An example's toolchain is not installed. Tests skip the example, since not every developer has every language. */
export class ToolchainMissingError extends Error {}

/**
 * Builds an example and caches the artifact under `${XDG_CACHE_HOME:-~/.cache}/consul-alicloud/examples` until a source
 * file or the toolchain version changes. The first build downloads dependencies from the language's package registry.
 *
 * @param progress receives a line before each slow step
 * @returns the absolute path of the artifact
 * @throws ToolchainMissingError if a required tool is missing, or Error with the build output if the build fails
 */
export async function buildExample(
  example: Example,
  progress: (line: string) => void = () => undefined,
): Promise<string> {
  const { directory = `examples/${example}`, versionCommands, build, artifact } = recipes[example];
  const sourceDir = join(__dirname, "../..", directory);
  const versions = await Promise.all(versionCommands.map((command) => readToolchainVersion(example, command)));

  const cacheDir = join(getCacheHome(process.env, homedir()), "consul-alicloud", "examples");
  const outputDir = join(cacheDir, example, hashBuildInputs(sourceDir, [...versions, ...build]));
  const onWait = () => progress(`waiting for another build to finish before building ${example}`);

  await createOnce(outputDir, { lockFile: join(cacheDir, "lock"), onWait }, async () => {
    progress(`building ${example} (first run only)`);
    const workDir = await mkdtemp(join(tmpdir(), `${example}-`));
    const stagingDir = `${outputDir}.tmp`;

    try {
      await cp(sourceDir, workDir, { recursive: true, filter: (path) => !ignoredPaths.test(path) });
      await runBuildCommand(example, build, workDir);

      await cp(join(workDir, artifact), join(stagingDir, artifact), { recursive: true });
      await rename(stagingDir, outputDir);
    } finally {
      await rm(workDir, { recursive: true, force: true });
      await rm(stagingDir, { recursive: true, force: true });
    }
  });
  return join(outputDir, artifact);
}

async function runBuildCommand(
  example: Example,
  [program = "", ...args]: readonly string[],
  cwd: string,
): Promise<void> {
  try {
    await promisify(execFile)(program, args, { cwd, maxBuffer: 64 * 1024 * 1024 });
  } catch (cause) {
    const { stdout, stderr } = cause as { stdout: string; stderr: string };
    const output = `${stdout}${stderr}`.trim().slice(-2000);
    throw new Error(`failed to build ${example}: ${output}`, { cause });
  }
}

async function readToolchainVersion(example: Example, [program = "", ...args]: readonly string[]): Promise<string> {
  try {
    const { stdout, stderr } = await promisify(execFile)(program, args);
    return stdout + stderr;
  } catch (cause) {
    const command = [program, ...args].join(" ");
    throw new ToolchainMissingError(`${example} needs a toolchain that is not installed: \`${command}\` failed`, {
      cause,
    });
  }
}

/** Returns the cache key for the source files in `sourceDir` and the build's other inputs. */
function hashBuildInputs(sourceDir: string, otherInputs: readonly string[]): string {
  const files = readdirSync(sourceDir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .filter((file) => !ignoredPaths.test(relative(sourceDir, file)))
    .sort();

  const hash = createHash("sha256").update(JSON.stringify(otherInputs));
  for (const file of files) {
    const content = readFileSync(file);
    hash.update(JSON.stringify([relative(sourceDir, file), content.length])).update(content);
  }
  return hash.digest("hex").slice(0, 16);
}

async function main(names: readonly string[]): Promise<void> {
  const hasUnknownName = names.some((name) => !Object.hasOwn(recipes, name));
  if (names.length === 0 || hasUnknownName) {
    console.error(`usage: node --require ./lib/typescript-loader.js hack/tools/examples.ts ${examples.join("|")}…`);
    process.exit(2);
  }

  for (const name of names) console.log(await buildExample(name as Example, (line) => console.error(line)));
}

if (require.main === module) {
  main(process.argv.slice(2)).catch((error: unknown) => {
    console.error(error instanceof Error ? error.message : error);
    process.exit(1);
  });
}
