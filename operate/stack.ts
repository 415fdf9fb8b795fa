import * as pulumi from "@pulumi/pulumi";
import { execFile } from "child_process";
import { existsSync } from "fs";
import { join } from "path";
import { promisify } from "util";
import { runningIn } from "../local/directory";
import { ProgramRun, runProgram } from "../local/program";
import { packaged, projectDir } from "../local/project-dir";
import { LocalProviders } from "../local/providers";
import { blockOf, hasStackFile, knownConfig, readProject, stackConfig, withoutContents } from "../local/stack-file";
import { CloudConfig, loadCloudConfig, loadSettings, parseSettings, PlainSettings } from "../settings";
import type { Expiry } from "../stacks/expiry";
import { outputsVersion } from "../stacks/outputs";
import { Component, componentsOf, outputsOf, parseState } from "./state";

/** What a stack's settings say, and what its last `pulumi up` said. */
export interface Stack {
  readonly name: string;
  /** The name of the Pulumi project. */
  readonly project: string;
  readonly settings: PlainSettings;
  readonly cloud: CloudConfig;
  readonly outputs: StackOutputs;
  /** The directory of a cluster on this machine. */
  readonly directory: string | undefined;
  /** Name of the `ConsulCluster`, where a program of somebody's own has made it. */
  readonly component?: string;
}

/** The outputs that are asked for here. Gossip keys and token are secret. */
export interface StackOutputs {
  readonly caCertificate: string;
  readonly gossipKeys: readonly [string, ...string[]];
  readonly agentToken: string;
  readonly managementToken: string;
  readonly expiry: Expiry;
}

export interface StackOptions {
  /** Directory of a cluster on this machine; `.local/cluster-<stack>` unless given. */
  readonly dir?: string | undefined;
  /** Settings of a cluster on this machine that differ from the stack's file. */
  readonly config?: Readonly<Record<string, string>>;
  /** Name of a `ConsulCluster`, where a program has several. */
  readonly component?: string | undefined;
}

/**
 * Reads a stack's settings and outputs. Pulumi's CLI is asked for them, since it alone can read what is encrypted; a
 * cluster on this machine has them in its directory.
 * @throws one line: no such stack, no CLI, nothing deployed, wrong settings
 */
export async function readStack(given: string, options: StackOptions = {}): Promise<Stack> {
  const name = given.split("/").at(-1) ?? "";
  // A program of somebody's own has its settings in its code, and may have no stack file at all.
  const config = packaged && !hasStackFile(name) ? {} : stackConfig(name);
  const servers = blockOf(config, "consul:servers") as { platform?: string } | undefined;
  if (servers?.platform === "local") return readLocalStack(name, options);
  const { outputs, ...read } = await readDeployed(given, options.component);
  return { name, ...read, outputs: outputs as unknown as StackOutputs, directory: undefined };
}

/** Has the configuration of a stack as that of this process. */
async function readConfig(given: string): Promise<void> {
  type Entry = { value?: string };
  const listed = JSON.parse(await askPulumi("config", "--json", "--show-secrets", "--stack", given)) as object;
  const own = Object.entries(listed as Record<string, Entry>).flatMap(([key, { value }]) =>
    // Keys of this project may come without its name.
    value === undefined ? [] : [[key.includes(":") ? key : `consul:${key}`, value] as const],
  );
  pulumi.runtime.setAllConfig({ ...readProject().config, ...Object.fromEntries(own) });
}

/** What is known of a deployed cluster. The outputs are those of stacks/outputs.ts. Secret. */
export interface Deployed extends Pick<Stack, "project" | "settings" | "cloud" | "component"> {
  readonly outputs: Readonly<Record<string, unknown>>;
}

/**
 * Reads settings and outputs of a cluster that `pulumi up` has made: by this program, or by somebody's own program with
 * `ConsulCluster`, which notes its settings in the state.
 * @param wanted name of the component, where a program has several
 * @throws one line
 */
export async function readDeployed(given: string, wanted?: string): Promise<Deployed> {
  await readConfig(given);
  const state = parseState(await askPulumi("stack", "export", "--show-secrets", "--stack", given));
  const components = componentsOf(state);
  const project = state[0]?.urn.split("::")[1] ?? "";
  if (components.length > 0) return { project, ...readComponent(given, chosen(given, components, wanted)) };
  const outputs = outputsOf(state);
  if (state.length > 1 && outputs.outputsVersion === undefined) {
    throw new Error(
      `${given} has no Consul cluster: its program makes no ConsulCluster, and has no output "outputsVersion"`,
    );
  }
  if (wanted !== undefined) throw new Error(`${given} has no ConsulCluster: leave out --component`);
  checkVersion(given, outputs);
  return { project, settings: loadSettings(), cloud: loadCloudConfig(), outputs };
}

function readComponent(given: string, { name, outputs, cloud }: Component): Omit<Deployed, "project"> {
  checkVersion(given, outputs);
  if (outputs.settings === undefined) throw new Error(otherRelease(given));
  const region = pulumi.runtime.allConfig()["alicloud:region"];
  const settings = parseSettings(outputs.settings as Readonly<Record<string, unknown>>, undefined, region);
  return { settings, cloud: loadCloudConfig(cloud), outputs, component: name };
}

function chosen(given: string, components: readonly Component[], wanted: string | undefined): Component {
  const names = components.map(({ name }) => name).join(", ");
  const [first, ...others] = components.filter(({ name }) => wanted === undefined || name === wanted);
  if (first === undefined) throw new Error(`${given} has no ConsulCluster ${wanted}, only ${names}`);
  if (others.length > 0) {
    throw new Error(`${given} has several clusters, ${names}: name one with --component ${first.name}`);
  }
  return first;
}

function checkVersion(given: string, outputs: Deployed["outputs"]): void {
  if (outputs.outputsVersion === undefined) throw new Error(`nothing is deployed: run \`pulumi up -s ${given}\` first`);
  if (outputs.outputsVersion !== outputsVersion) throw new Error(otherRelease(given));
}

const otherRelease = (given: string) =>
  `${given} was deployed by another release of this program: run \`pulumi up -s ${given}\` first`;

async function readLocalStack(name: string, { dir, config = {} }: StackOptions): Promise<Stack> {
  const directory = dir ?? join(projectDir, ".local", `cluster-${name}`);
  const state = join(directory, "state.json");
  if (!existsSync(state)) throw new Error(`no cluster was started in ${directory}: npm start -- --stack ${name}`);
  const running = runningIn(directory)?.version;
  const settings = { ...knownConfig(name), ...(running === undefined ? {} : { "consul:version": running }), ...config };
  // Only the outputs are needed, so a missing or invalid contents folder must not fail the run.
  // Not saved: a certificate that is due would be made anew here, and the nodes know nothing of it.
  const run = await runProgram(name, withoutContents(settings), new LocalProviders(state));
  pulumi.runtime.setAllConfig(settings);
  const output = (key: keyof StackOutputs) => [key, valueOf(run, key)];
  const keys = ["gossipKeys", "agentToken", "managementToken", "caCertificate", "expiry"] as const;
  const outputs = Object.fromEntries(keys.map(output)) as unknown as StackOutputs;
  return { name, project: readProject().name, settings: loadSettings(), cloud: loadCloudConfig(), outputs, directory };
}

const valueOf = ({ outputs }: ProgramRun, key: string) => outputs[key]?.value;

/** Runs Pulumi's CLI in the program's directory. @returns what it answers. Secret. @throws its last words */
export async function askPulumi(...args: string[]): Promise<string> {
  // The state of a large program may be long.
  const options = { cwd: projectDir, maxBuffer: 512 << 20, env: { ...process.env, PULUMI_SKIP_UPDATE_CHECK: "true" } };
  try {
    return (await promisify(execFile)("pulumi", [...args, "--non-interactive"], options)).stdout;
  } catch (error) {
    const { code, stderr = "", message } = error as NodeJS.ErrnoException & { stderr?: string };
    if (code === "ENOENT") {
      throw new Error("pulumi is not on PATH: settings and outputs of a deployed stack are read with it", {
        cause: error,
      });
    }
    const said = stderr
      .trim()
      .split("\n")
      .find((line) => line.startsWith("error:"));
    throw new Error(`pulumi ${args.slice(0, 2).join(" ")}: ${said ?? (stderr.trim() || message)}`, { cause: error });
  }
}
