/** Deploys this program to a test cluster with the real Pulumi engine. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { dirname, join } from "path";
import { parse, stringify } from "yaml";
import { programDir } from "../../../cli/project/paths";
import { logToStderr } from "../../../cli/tools/progress";
import { findTool, ToolMissingError } from "../../../hack/tools/find";
import { Project } from "../engine/project";
import { addPulumiToPath, appendToPath } from "../engine/pulumi-cli";
import { Machine } from "../system/machine";
import { Cluster } from "./cluster";
import { createRegionCloud } from "./region-cloud";
import { serveCloud } from "./remote-cloud";

export type StackConfig = Readonly<Record<string, unknown>>;

export interface Stacks {
  create(stack: string, config: StackConfig): Promise<void>;
  /** Replaces top-level keys in a stack file. An undefined value removes the key. */
  configure(stack: string, changes: StackConfig): void;
  /** Runs `pulumi up`, which must succeed. @returns its output */
  up(stack: string): Promise<string>;
  /** Runs `pulumi up`, which must fail. @returns its output */
  upAndExpectFailure(stack: string): Promise<string>;
  /** Runs any Pulumi command, which must succeed. @returns its output */
  pulumi(args: string): Promise<string>;
  remove(): void;
}

/** @param machines the machines that back the stacks' ECS instances */
export async function createStacks(cluster: Cluster, machines: readonly Machine[]): Promise<Stacks> {
  await addPulumiToPath();
  appendToPath(dirname(cluster.kubectl.binary));

  const directory = mkdtempSync(join(tmpdir(), "consul-e2e-"));
  const env = { KUBECONFIG: cluster.kubectl.kubeconfigFile, CLOUD_SOCKET: join(directory, "cloud.sock") };
  const project = new Project("e2e", env, { realPlugins: { kubernetes: await findKubernetesProvider(directory) } });

  const regionFile = project.useFakeServers("../e2e/remote-cloud");
  const server = await serveCloud(createRegionCloud(regionFile, cluster.network, machines), env.CLOUD_SOCKET);

  const getStackFile = (stack: string): string => join(project.workDir, `Pulumi.${stack}.yaml`);
  const formatUp = (stack: string): string => `pulumi up -s ${stack} --yes --skip-preview --non-interactive`;

  return {
    async create(stack, config) {
      writeFileSync(getStackFile(stack), stringify({ config }));
      await project.expectSuccess(`pulumi stack init ${stack}`);
    },
    configure(stack, changes) {
      const file = parse(readFileSync(getStackFile(stack), "utf8")) as { config: StackConfig };
      writeFileSync(getStackFile(stack), stringify({ ...file, config: { ...file.config, ...changes } }));
    },
    up: (stack) => project.expectSuccess(formatUp(stack)),
    upAndExpectFailure: (stack) => project.expectFailure(formatUp(stack)),
    pulumi: (args) => project.expectSuccess(`pulumi --non-interactive ${args}`),
    remove() {
      server.close();
      project.remove();
      rmSync(directory, { recursive: true, force: true });
    },
  };
}

/** Returns the real provider if it is installed, or else a launcher for kubernetes-provider.ts. */
async function findKubernetesProvider(directory: string): Promise<string> {
  try {
    return await findTool("pulumi-resource-kubernetes");
  } catch (error) {
    if (!(error instanceof ToolMissingError)) throw error;
    logToStderr(`applying manifests with kubectl, because ${error.message}`);
  }

  const launcher = join(directory, "kubernetes-provider");
  const [loader, script] = [join(programDir, "lib/typescript-loader.js"), join(__dirname, "kubernetes-provider.ts")];
  const command = `FAKE_PLUGIN=kubernetes exec node --require '${loader}' '${script}' "$@"`;
  writeFileSync(launcher, `#!/bin/sh\n${command}\n`, { mode: 0o755 });
  return launcher;
}
