/** Deploys this program to a test cluster with the real Pulumi engine. Its Alibaba Cloud account is a fake. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { dirname, join } from "path";
import { parse, stringify } from "yaml";
import { listStackNames } from "../../../cli/project/stack-file";
import { FakeAlicloud, startFakeAlicloud } from "../alicloud/server";
import { enableCli, RunningCommand, ShellResult, startCommand } from "../docs/shell";
import { findProviderRelease, findRealProvider, installKubectlProvider } from "../engine/kubernetes-plugins";
import { Project } from "../engine/project";
import { formatStackInit } from "../engine/vault";
import { addPulumiToPath } from "../engine/pulumi-cli";
import { packTrackedFiles } from "../project/package";
import { Machine } from "../system/machine";
import { createClusterAccount } from "./account";
import { SmallCluster } from "./cluster";
import { RegionApi } from "./region-api";

export type StackConfig = Readonly<Record<string, unknown>>;

export interface Stacks {
  readonly alicloud: FakeAlicloud;
  /** The ECS instances that the stacks have created. */
  readonly region: RegionApi;
  /** The copy of the program. */
  readonly workDir: string;
  /** The environment of every command. */
  readonly env: Record<string, string>;
  create(stack: string, config: StackConfig): Promise<void>;
  /** Replaces top-level keys in a stack file. An undefined value removes the key. */
  configure(stack: string, changes: StackConfig): void;
  /** Runs `pulumi up`, which must succeed. @returns its output */
  up(stack: string): Promise<string>;
  /** Runs `pulumi up`, which must fail. @returns its output */
  upAndExpectFailure(stack: string): Promise<string>;
  /** Runs any Pulumi command, which must succeed. @returns its output */
  pulumi(args: string): Promise<string>;
  /** Starts a shell command in the project, as a user would. */
  start(command: string): RunningCommand;
  /** Runs a subcommand of the CLI, such as `status prod --json`. */
  cli(args: string): Promise<ShellResult>;
  /** Replaces the program with a checkout of another release. */
  loadProgram(source: string): void;
  remove(): void;
}

export interface StacksOptions {
  /** If false, the user has neither kubectl nor a kubeconfig, and reaches the cluster only by its ACK cluster ID. */
  readonly withKubectl?: boolean;
  /** The directory starts with only the package's tarball, which the test installs. */
  readonly fromTarball?: boolean;
  /** Builds Pulumi's Kubernetes provider if it is not installed. By default, kubectl then applies the manifests. */
  readonly withRealProvider?: boolean;
}

/** @param machines back the stacks' ECS instances of the same name. Others are created on demand. */
export async function createStacks(
  cluster: SmallCluster,
  machines: readonly Machine[],
  { withKubectl = true, fromTarball = false, withRealProvider = false }: StacksOptions = {},
): Promise<Stacks> {
  await addPulumiToPath();
  const { kubectl, network } = cluster;

  const directory = mkdtempSync(join(tmpdir(), "consul-e2e-"));
  const realProvider = withRealProvider ? await findRealProvider() : await findProviderRelease();
  const kubernetes = realProvider ?? installKubectlProvider(directory, kubectl);
  const project = new Project("e2e", {}, { realPlugins: { kubernetes } });
  if (fromTarball) await replaceWithTarball(project);
  else enableCli(project.workDir);
  const cli = fromTarball ? "node_modules/.bin/consul-alicloud" : "node cli/bin.js";

  const region = new RegionApi(project.regionFile, network, [...machines]);
  const alicloud = await startFakeAlicloud(createClusterAccount(cluster), region.handlers);
  Object.assign(project.envVars, alicloud.env, {
    ACK_KUBECONFIG_FILE: kubectl.kubeconfigFile,
    KUBECONFIG: withKubectl ? kubectl.kubeconfigFile : join(directory, "no-kubeconfig"),
    PATH: withKubectl ? `${project.envVars.PATH}:${dirname(kubectl.binary)}` : project.envVars.PATH,
    // Answers the prompt of `pulumi up`.
    PULUMI_SKIP_CONFIRMATIONS: "true",
  });

  /** Any other stack file comes from `init` or the manual, and must work without the harness's help. */
  const createdStacks = new Set<string>();
  const getStackFile = (stack: string): string => join(project.workDir, `Pulumi.${stack}.yaml`);
  const formatUp = (stack: string): string => `pulumi up -s ${stack} --yes --skip-preview --non-interactive`;

  return {
    alicloud,
    region,
    workDir: project.workDir,
    env: project.envVars,
    async create(stack, config) {
      createdStacks.add(stack);
      writeFileSync(getStackFile(stack), stringify({ config: project.withRequiredSettings(config) }));
      await project.expectSuccess(formatStackInit(stack));
    },
    configure(stack, changes) {
      const file = parse(readFileSync(getStackFile(stack), "utf8")) as { config: StackConfig };
      const changed = { ...file.config, ...changes };
      const config = createdStacks.has(stack) ? project.withRequiredSettings(changed) : changed;
      writeFileSync(getStackFile(stack), stringify({ ...file, config }));
    },
    up: (stack) => project.expectSuccess(formatUp(stack)),
    upAndExpectFailure: (stack) => project.expectFailure(formatUp(stack)),
    pulumi: (args) => project.expectSuccess(`pulumi --non-interactive ${args}`),
    start: (command) => startCommand(project, command),
    cli: (args) => startCommand(project, `exec ${cli} ${args}`).result,
    loadProgram(source) {
      const stackFiles = listStackNames(project.workDir).map(
        (stack) => [stack, readFileSync(getStackFile(stack))] as const,
      );
      project.loadProgram(source);
      enableCli(project.workDir);
      for (const [stack, content] of stackFiles) writeFileSync(getStackFile(stack), content);
    },
    remove() {
      project.remove();
      rmSync(directory, { recursive: true, force: true });
      alicloud.stop();
    },
  };
}

/** Empties the project, and puts the package's tarball there. */
export async function replaceWithTarball({ workDir, envVars }: Project): Promise<void> {
  rmSync(workDir, { recursive: true });
  mkdirSync(workDir);
  await packTrackedFiles(workDir);

  // Some install scripts would download Pulumi's plugins.
  Object.assign(envVars, {
    NPM_CONFIG_IGNORE_SCRIPTS: "true",
    NPM_CONFIG_PREFER_OFFLINE: "true",
    NPM_CONFIG_AUDIT: "false",
  });
}
