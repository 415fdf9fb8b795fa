import { equal, notEqual } from "assert/strict";
import { spawn, spawnSync } from "child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "fs";
import { homedir, tmpdir } from "os";
import { delimiter, join, relative, sep } from "path";
import { parse, stringify } from "yaml";
import { programDir } from "../../../cli/project/paths";
import { pinnedVersion } from "../../../lib/consul/releases";
import { copyStackFiles } from "../project-files";

/** Files of a clone that a deployment needs. The engine writes into stack files, so tests copy the files. */
export const needed =
  /^(index\.ts|settings|package\.json|tsconfig\.json|Pulumi\..*yaml|cli|components|consul|contents|lib|library|local|monitoring|operate|policy|stacks)$/;

/** For a `before` hook: skips what follows, and says why, where a program is not there. */
export function needPrograms(context: Mocha.Context, ...programs: readonly string[]): void {
  for (const program of programs) {
    const { error, status, stderr } = spawnSync(program, ["version", ...(program === "kubectl" ? ["--client"] : [])], {
      encoding: "utf8",
    });
    if (!error && status === 0) continue;
    console.log(
      `    skipped: ${error ? `${program} is not on PATH: install ${program}` : `${program} version: ${stderr}`}`,
    );
    context.skip();
  }
}

/** Plugins that are played (`provider.ts`). The engine fetches none. */
const played = ["alicloud", "kubernetes", "random", "tls"];

const pluginVersion = (name: string) => (require(`@pulumi/${name}/package.json`) as { version: string }).version;

/** For a `before` hook: finds a plugin on PATH or where the engine keeps plugins, and skips what follows without one. */
export function findPlugin(context: Mocha.Context, name: string): string {
  const home = process.env.PULUMI_HOME ?? join(homedir(), ".pulumi");
  const kept = join(home, `plugins/resource-${name}-v${pluginVersion(name)}`);
  const places = [...(process.env.PATH ?? "").split(delimiter), kept];
  const found = places.map((place) => join(place, `pulumi-resource-${name}`)).find((file) => existsSync(file));
  if (found) return found;
  const remedy = `pulumi plugin install resource ${name} ${pluginVersion(name)}`;
  console.log(`    skipped: pulumi-resource-${name} is not installed: ${remedy}`);
  context.skip();
}

/** Puts the program of a commit below a directory. @returns where it is @throws where the history of this clone lacks it */
export function programOf(commit: string, directory: string): string {
  const own = join(directory, commit);
  mkdirSync(own, { recursive: true });
  const command = `git archive ${commit} > '${own}.tar' && tar -x -f '${own}.tar' -C '${own}'`;
  const { status, stderr } = spawnSync("sh", ["-c", command], { cwd: programDir, encoding: "utf8" });
  if (status !== 0) throw new Error(`the history of this clone does not have ${commit}: ${stderr.trim()}`);
  return own;
}

interface ProjectOptions {
  /** Directory of the program; this one unless given. */
  readonly source?: string;
  /** Plugins that are not played, by name: their files. */
  readonly real?: Readonly<Record<string, string>>;
}

/** A copy of this program in a directory of its own, with a backend of its own, for one stack. */
export class Project {
  private readonly directory = mkdtempSync(join(tmpdir(), "engine-"));
  readonly workDir = join(this.directory, "project");
  readonly backend = join(this.directory, "backend");
  private readonly region = join(this.directory, "region.json");
  readonly envVars: Record<string, string>;
  /** The file of the stack's settings. */
  readonly stackFile: string;
  // Without a preview, which would be refused first wherever a test has something refused.
  readonly up: string;
  readonly destroy: string;

  constructor(
    private readonly stack: string,
    more: Readonly<Record<string, string>> = {},
    { source = programDir, real = {} }: ProjectOptions = {},
  ) {
    for (const path of [this.workDir, this.backend]) mkdirSync(path);
    this.envVars = {
      PATH: `${this.placePlugins(real)}:${process.env.PATH}`,
      PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION: "true",
      PULUMI_BACKEND_URL: `file://${this.backend}`,
      PULUMI_CONFIG_PASSPHRASE: "of a stack that lives for a minute",
      PULUMI_SKIP_UPDATE_CHECK: "true",
      // Where the engine keeps plugins: it would fetch those that a plugin of ours needs, although they are on PATH.
      PULUMI_HOME: join(this.directory, "home"),
      REGION_FILE: this.region,
      PODS_VERSION: pinnedVersion,
      ...more,
    };
    this.stackFile = join(this.workDir, `Pulumi.${stack}.yaml`);
    this.load(source);
    this.up = `pulumi up -s ${stack} --yes --skip-preview --non-interactive`;
    this.destroy = `pulumi destroy -s ${stack} --yes --skip-preview --non-interactive`;
  }

  /** Puts a program here, in place of the one before. The stack keeps its settings. */
  load(source: string): void {
    const settings = existsSync(this.stackFile) ? readFileSync(this.stackFile) : undefined;
    rmSync(this.workDir, { recursive: true });
    const top = (path: string) => relative(source, path).split(sep)[0] ?? "";
    const filter = (path: string) => path === source || needed.test(top(path));
    cpSync(source, this.workDir, { recursive: true, filter });
    copyStackFiles(this.workDir, source);
    symlinkSync(join(programDir, "node_modules"), join(this.workDir, "node_modules"));
    if (settings) writeFileSync(this.stackFile, settings);
  }

  /**
   * Has the program ask machines of a region in a file (`region.ts`), and pods that are well.
   * @param region the file beside this one that plays them
   * @returns the file of the region
   */
  playServers(region = "region"): string {
    const index = join(this.workDir, "index.ts");
    const played = `...require(${JSON.stringify(join(__dirname, region))}).played()`;
    const own = readFileSync(index, "utf8");
    const changed = own.replace(/(ecsApi|new EcsApi)\(loadCloudConfig\(\)\)/, played);
    notEqual(changed, own);
    writeFileSync(index, changed);
    return this.region;
  }

  /** Puts a program of somebody's own in the place of this one's. The servers of its clusters are played: `ways`. */
  write(program: string): void {
    const ways = `const [cloud, pods] = require(${JSON.stringify(join(__dirname, "region"))}).played();`;
    const head = ['import { ConsulCluster } from "./stacks/component";', ways, "const ways = { cloud, pods };"];
    writeFileSync(join(this.workDir, "index.ts"), [...head, program].join("\n"));
  }

  /** Puts the plugins into place. @returns their directory, for PATH: the engine looks there first */
  private placePlugins(real: Readonly<Record<string, string>>): string {
    const plugins = join(this.directory, "plugins");
    mkdirSync(plugins);
    const loader = join(programDir, "lib/typescript-loader.js");
    const command = `exec node --require '${loader}' '${join(__dirname, "provider.ts")}' "$@"`;
    for (const name of played) {
      const script = `#!/bin/sh\nPLAYED=${name} ${command}\n`;
      const kept = join(this.directory, `home/plugins/resource-${name}-v${pluginVersion(name)}`);
      mkdirSync(kept, { recursive: true });
      for (const place of [plugins, kept]) {
        const file = join(place, `pulumi-resource-${name}`);
        if (real[name]) symlinkSync(real[name], file);
        else writeFileSync(file, script, { mode: 0o755 });
      }
    }
    return plugins;
  }

  /** Changes the stack's settings. */
  edit(change: (config: Record<string, unknown>) => void): void {
    const file = parse(readFileSync(this.stackFile, "utf8")) as { config: Record<string, unknown> };
    change(file.config);
    writeFileSync(this.stackFile, stringify(file));
  }

  /** Runs a command by a shell, to its end, or until something has happened: then kills it with all that it started. */
  async run(
    command: string,
    until?: Promise<unknown>,
  ): Promise<{ readonly status: number | null; readonly text: string }> {
    const env = { ...process.env, ...this.envVars };
    const child = spawn("sh", ["-c", command], { cwd: this.workDir, env, detached: true });
    let text = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (data: Buffer) => (text += data.toString()));
    const closed = new Promise<number | null>((resolve) => child.on("close", resolve));
    if (until !== undefined) {
      const ended = await Promise.race([closed.then(() => true), until.then(() => false)]);
      if (!ended) process.kill(-(child.pid ?? 0), "SIGKILL");
    }
    return { status: await closed, text };
  }

  /** What a command prints that has to succeed. */
  async done(command: string): Promise<string> {
    const { status, text } = await this.run(command);
    equal(status, 0, `${command}\n${text}`);
    return text;
  }

  /** What docs/troubleshooting.md says to do before the next `up`, where one was killed. */
  async unlock(): Promise<void> {
    await this.done(`find '${this.backend}/.pulumi/stacks' -name '*.attrs' -empty -delete`);
    await this.done(`pulumi cancel -s ${this.stack} --yes`);
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true });
  }
}
