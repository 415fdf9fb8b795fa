import { existsSync, readFileSync } from "fs";
import { join } from "path";
import { parseState, unknownValue } from "../../components/pulumi/decrypted-state";
import { CloudConfig } from "../../lib/alicloud/config";
import { listInstanceIds } from "../../lib/state/cluster-state";
import { deletionProtectionSuffix } from "../../lib/state/resource-names";
import { formatCommand, formatUpCommand, packaged } from "../../lib/util/hints";
import { PulumiError } from "../../lib/util/pulumi-cli";
import { getNameOfStack } from "../../lib/util/stack-reference";
import { parseUrn } from "../../lib/util/urn";
import {
  loadCloudConfig,
  parseDeployedSettings,
  PlainSettings,
  readDeployedSettings,
  readSettings,
} from "../../settings";
import type * as contract from "../../stacks/outputs";
import { ClusterDirectory, readRunState } from "../local-cluster/cluster-directory";
import { readLocalOutputs } from "../local-cluster/outputs";
import { LocalProviders } from "../local-cluster/providers";
import { keepVersion } from "../local-cluster/version";
import { projectDir } from "../project/paths";
import { hasStackFile, loadPlaintextConfig, parseConfigValue, readProject, stackConfig } from "../project/stack-file";
import { readDeployedGenerations } from "./deployed-generations";
import type { Generations } from "./generations";
import { findStackReference, listBackendStacks, readConfigValues, runPulumi, toProgramConfig } from "./pulumi";
import {
  ClusterComponent,
  findClusterComponents,
  findClusterId,
  findDiskIds,
  getStackOutputs,
  listTokenIds,
} from "./state";

/** Values by full key. Structured values are JSON-encoded. */
type PulumiConfig = Readonly<Record<string, string>>;

/** A stack's settings, and the outputs of its last `pulumi up`. */
export interface Stack {
  /** Without the organization. It names the stack file, but Pulumi may take it for another stack. */
  readonly name: string;
  /** Identifies the stack to Pulumi. On Pulumi Cloud, it includes the organization. Undefined for a local cluster. */
  readonly reference?: string;
  /** The name of the Pulumi project. */
  readonly project: string;
  readonly settings: PlainSettings;
  /** The config that the settings were read from. Undefined for a `ConsulCluster`. Contains secrets. */
  readonly pulumiConfig?: PulumiConfig;
  readonly cloud: CloudConfig;
  readonly outputs: StackOutputs;
  /** The run directory of a local cluster. Undefined for a deployed stack. */
  readonly directory: string | undefined;
  /** Name of the `ConsulCluster`, if the stack runs a user's own Pulumi program. */
  readonly component?: string;
  /** The ID of the cluster that the first `pulumi up` created. It differs from the servers' if they lost their data. */
  readonly clusterId?: string | undefined;
  /** Of the ECS instances in its state. Undefined for a local cluster. */
  readonly instanceIds?: readonly string[];
  /** Of the ECS data disks in its state, by server. Undefined for a local cluster. */
  readonly diskIds?: Readonly<Record<string, string | undefined>>;
  /** The deployed generations of the credentials. Undefined for a `ConsulCluster`, whose settings are the deployed ones. */
  readonly generations?: Generations | undefined;
  /** `deriveAccessorId` of the secret of each ACL token in its state. */
  readonly tokenIds?: readonly string[];
  /** The value of --component, which may be meant for the stack of the servers. */
  readonly requestedComponent?: string | undefined;
}

/** The outputs that the commands use. The gossip keys and tokens are secret. */
export interface StackOutputs {
  readonly caCertificate: string;
  readonly gossipKeys: readonly [string, ...string[]];
  readonly agentToken: string;
  readonly managementToken: string;
  readonly expiry: contract.Expiry;
  readonly consulVersion?: string;
  readonly serverUrls?: readonly string[];
}

export interface StackOptions {
  /** The run directory of a local cluster. Defaults to `.local/cluster-<stack>`. */
  readonly dir?: string | undefined;
  /** Overrides of the stack file's settings, for a local cluster. */
  readonly config?: Readonly<Record<string, string>>;
  /** Selects a `ConsulCluster` if the program has several. */
  readonly component?: string | undefined;
}

/** A deployed cluster with all outputs defined in stacks/outputs.ts. Contains secrets. */
interface DeployedCluster extends Omit<Stack, "name" | "reference" | "outputs" | "directory"> {
  readonly outputs: Readonly<Record<string, unknown>>;
}

/** The stack has resources, but no outputs yet. */
export class UnfinishedDeploymentError extends Error {
  constructor(
    stackRef: string,
    readonly settings: PlainSettings,
    readonly cloud: CloudConfig,
  ) {
    super(`the first deployment of ${stackRef} has not finished: run \`${formatUpCommand(stackRef)}\` to resume`);
  }
}

/** Repeated here, because that file loads the Pulumi SDK. The type keeps the two equal. */
const outputsVersion: typeof contract.outputsVersion = 1;

/**
 * Reads a stack's settings and outputs. A deployed stack is read through the Pulumi CLI, which alone can decrypt its
 * secrets. A local cluster is read from its run directory.
 * @param stackRef a stack name, which may be fully qualified
 * @throws if the stack does not exist or is not deployed, its settings are invalid, or the Pulumi CLI is missing
 */
export async function readStack(
  stackRef: string,
  options: StackOptions & { readonly preferredComponent?: string | undefined } = {},
): Promise<Stack> {
  const name = getNameOfStack(stackRef);
  if (hasLocalServers(name)) return readLocalStack(name, options);

  const reads = [
    readDeployedCluster(stackRef, options.component, options.preferredComponent),
    stackRef === name ? findStackReference(name) : Promise.resolve(stackRef),
  ] as const;
  // If both fail, the first has the better error.
  await Promise.allSettled(reads);

  const { outputs, ...deployment } = await reads[0];
  checkManagementToken(stackRef, outputs);

  return {
    name,
    reference: (await reads[1]) ?? stackRef,
    ...deployment,
    outputs: outputs as unknown as StackOutputs,
    directory: undefined,
    requestedComponent: options.component,
  };
}

/**
 * Reads only a stack's outputs. Like `pulumi stack output`, this needs only the state of a deployed stack, so it works
 * with an invalid stack file and, given a fully qualified name, in another project.
 */
export async function readOutputs(stackRef: string, options: StackOptions): Promise<object> {
  const name = getNameOfStack(stackRef);
  if (isKnownToBeLocal(name)) return (await readLocalStack(name, options)).outputs;

  const state = parseState(await runPulumi("stack", "export", "--show-secrets", "--stack", stackRef));
  const components = findClusterComponents(state);
  const outputs =
    components.length > 0 ? selectComponent(stackRef, components, options.component).outputs : getStackOutputs(state);

  if (outputs.outputsVersion === undefined) {
    throw new Error(
      `${stackRef} has no deployed Consul cluster. If it is the Consul stack, run \`${formatUpCommand(stackRef)}\` first. ` +
        "In another project, pass the Consul stack's full name: --stack ORGANIZATION/PROJECT/STACK",
    );
  }
  return outputs;
}

function hasLocalServers(name: string): boolean {
  // A user's own program defines its settings in code and may have no stack file.
  const config = packaged && !hasStackFile(name) ? {} : stackConfig(name);
  const servers = parseConfigValue(config, "consul:servers") as { platform?: string } | undefined;
  return servers?.platform === "local";
}

/** False if the stack file is missing or invalid. */
function isKnownToBeLocal(name: string): boolean {
  try {
    return hasLocalServers(name);
  } catch {
    return false;
  }
}

/** The token is also the key that encrypts remote commands, so no command may continue without it. */
function checkManagementToken(stackRef: string, { managementToken }: DeployedCluster["outputs"]): void {
  if (managementToken !== undefined && managementToken !== unknownValue) return;

  throw new Error(
    `the outputs of ${stackRef} lack the management token, because a destroy or an update was incomplete: ` +
      `run \`${formatUpCommand(stackRef)}\`, without --target, to store it again`,
  );
}

/**
 * Reads the settings and outputs of a cluster deployed by this program, or by a user's own program. In that case the
 * settings come from the Pulumi state, where `ConsulCluster` records them.
 * @param componentName selects a `ConsulCluster` if the program has several. If the stack has only agents, it may
 * instead be the name of one in the stack of the servers.
 * @param preferredName like `componentName`, but ignored if there is no such `ConsulCluster`
 */
export async function readDeployedCluster(
  stackRef: string,
  componentName?: string,
  preferredName?: string,
): Promise<DeployedCluster> {
  const reads = [
    readPulumiConfig(stackRef),
    runPulumi("stack", "export", "--show-secrets", "--stack", stackRef),
  ] as const;
  // If both fail, the first has the better error.
  await Promise.allSettled(reads);
  const config = await reads[0];
  const state = parseState(await reads[1]);
  const { project } = parseUrn(state[0]?.urn ?? "");
  const instanceIds = listInstanceIds(state);
  const tokenIds = listTokenIds(state);

  const components = findClusterComponents(state);
  if (components.length > 0) {
    const preferred = components.find(({ name }) => name === preferredName);
    const component = preferred ?? selectComponent(stackRef, components, componentName);
    const clusterId = findClusterId(state, component.name);
    const deployed = readComponent(stackRef, component, config);
    const diskIds = findDiskIds(state, component.name, deployed.settings);
    return { project, ...deployed, clusterId, instanceIds, diskIds, tokenIds };
  }

  const outputs = getStackOutputs(state);
  if (state.length > 1 && outputs.outputsVersion === undefined) {
    const hasOurResources = state.some(({ type }) => type.startsWith("consul:index:"));
    if (hasOurResources) {
      throw new UnfinishedDeploymentError(stackRef, readDeployedSettings(config), loadCloudConfig(config));
    }

    throw new Error(
      `${stackRef} does not contain a Consul cluster: it has no ConsulCluster resource and no "outputsVersion" output`,
    );
  }
  if (componentName !== undefined && config["consul:serversStack"] === undefined) {
    throw new Error(`${stackRef} has no ConsulCluster resource: omit --component`);
  }

  checkOutputsVersion(stackRef, outputs);
  const clusterId = findClusterId(state, "consul");
  const generations = readDeployedGenerations(state);
  // Every update since 0.10.0 stores this resource.
  const hasCurrentDefaults = state.some(({ urn }) => parseUrn(urn).name === `consul${deletionProtectionSuffix}`);
  const settings = readDeployedSettings(config, { hasCurrentDefaults });
  return {
    project,
    settings,
    pulumiConfig: config,
    cloud: loadCloudConfig(config),
    outputs,
    clusterId,
    instanceIds,
    diskIds: findDiskIds(state, "consul", settings),
    generations,
    tokenIds,
  };
}

async function readPulumiConfig(stackRef: string): Promise<PulumiConfig> {
  try {
    return toProgramConfig(await readConfigValues(stackRef, { cwd: projectDir }));
  } catch (cause) {
    throw cause instanceof PulumiError ? new Error(await describeUnreadableStack(stackRef, cause), { cause }) : cause;
  }
}

async function describeUnreadableStack(stackRef: string, { reason, isUnknownStack }: PulumiError): Promise<string> {
  if (!isUnknownStack) return `cannot read the stack ${stackRef}: ${reason}`;

  const available = await listBackendStacks()
    .then((names) => names.join(", ") || "none")
    .catch(() => "unknown");
  return (
    `stack ${stackRef} not found in the Pulumi backend; available stacks: ${available}. ` +
    `Check the backend with \`pulumi whoami --verbose\`, or create the stack with \`pulumi stack init ${stackRef}\``
  );
}

function selectComponent(
  stackRef: string,
  components: readonly ClusterComponent[],
  componentName: string | undefined,
): ClusterComponent {
  const available = components.map(({ name }) => name).join(", ");
  const [match, ...otherMatches] = components.filter(
    ({ name }) => componentName === undefined || name === componentName,
  );

  if (match === undefined) {
    const [only] = components;
    if (components.length === 1 && only !== undefined && hasOnlyAgents(only)) return only;

    throw new Error(`${stackRef} has no ConsulCluster named ${componentName} (available: ${available})`);
  }
  if (otherMatches.length > 0) {
    throw new Error(`${stackRef} has multiple clusters (${available}): select one, such as --component ${match.name}`);
  }
  return match;
}

function hasOnlyAgents({ outputs }: ClusterComponent): boolean {
  return (outputs.settings as Partial<PlainSettings> | undefined)?.serversStack !== undefined;
}

function readComponent(
  stackRef: string,
  { name, outputs, cloud }: ClusterComponent,
  config: PulumiConfig,
): Omit<DeployedCluster, "project"> {
  checkOutputsVersion(stackRef, outputs);
  if (outputs.settings === undefined) throw createReleaseMismatchError(stackRef);

  const region = config["alicloud:region"];
  const settings = parseDeployedSettings(outputs.settings as Readonly<Record<string, unknown>>, undefined, region);
  return { settings, cloud: loadCloudConfig(cloud ?? config), outputs, component: name };
}

function checkOutputsVersion(stackRef: string, outputs: DeployedCluster["outputs"]): void {
  if (outputs.outputsVersion === undefined) {
    throw new Error(`the stack is not deployed: run \`${formatUpCommand(stackRef)}\` first`);
  }
  if (outputs.outputsVersion !== outputsVersion) throw createReleaseMismatchError(stackRef);
}

function createReleaseMismatchError(stackRef: string): Error {
  return new Error(
    `${stackRef} was deployed by a different release of this program: run \`${formatUpCommand(stackRef)}\` first`,
  );
}

async function readLocalStack(name: string, { dir, config: overrides = {} }: StackOptions): Promise<Stack> {
  const directory = dir ?? join(projectDir, ".local", `cluster-${name}`);
  const { stateFile, tokenFile } = new ClusterDirectory(directory);
  if (!existsSync(stateFile)) {
    throw new Error(
      `no local cluster found in ${directory}: start one with ${formatCommand("start", `--stack ${name}`)}`,
    );
  }

  const providers = new LocalProviders(stateFile);
  const runningVersion = readRunState(directory)?.version;
  const versionConfig =
    runningVersion === undefined ? keepVersion(name, providers.version, true) : { "consul:version": runningVersion };
  const config = { ...loadPlaintextConfig(name), ...versionConfig, ...overrides };

  const { generations } = providers;
  const outputs = (await readLocalOutputs(name, config, providers)) as unknown as StackOutputs;

  // The stack file may have a generation that is not deployed yet, whose token Consul does not know.
  const managementToken = existsSync(tokenFile) ? readFileSync(tokenFile, "utf8") : outputs.managementToken;

  return {
    name,
    project: readProject().name,
    settings: readSettings(config),
    pulumiConfig: config,
    cloud: loadCloudConfig(config),
    outputs: { ...outputs, managementToken },
    directory,
    generations,
    tokenIds: listTokenIds(providers.resources),
  };
}
