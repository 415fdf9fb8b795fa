// What every command works on: a stack, and the clients that reach its cluster.

import type { Cloud } from "../../lib/alicloud/cloud";
import { ecsApi } from "../../lib/alicloud/ecs-api";
import type { ConsulClient } from "../../lib/consul/api/client";
import { withOwnToken } from "../../lib/consul/hints";
import { createRemoteClient } from "../../lib/transport/consul-client";
import { execLimits } from "../../lib/transport/encrypted-exchange";
import type { KubectlOptions } from "../../lib/kubernetes/kubectl";
import { createAgentTransport } from "../../lib/kubernetes/pod-transport";
import { connectsThroughAgents } from "../../settings/blocks/servers";
import { Bucket } from "./bucket";
import { resolveClusterAccess } from "./cluster-access";
import { guardClient, watchLeader } from "./leader";
import { readServersStack } from "./servers-stack";
import { createEcsPlatform } from "./servers/ecs";
import { createKubernetesPlatform } from "./servers/kubernetes";
import { createLocalPlatform } from "./servers/local";
import type { ServerPlatform } from "./servers/platform";
import { createServers, Servers } from "./servers/servers";
import { readStack, Stack, StackOptions } from "./stack";

export interface DeploymentOptions extends StackOptions {
  /** The kubectl context of the Kubernetes cluster. Defaults to the one in the settings. */
  readonly context?: string | undefined;
  /** The URL at which this machine reaches the backup bucket. */
  readonly ossEndpoint?: string | undefined;
  /** Replaces the internal OSS endpoint in tests. */
  readonly serverOssEndpoint?: string | undefined;
  /** Replaces the ECS API in tests. */
  readonly cloud?: Pick<Cloud, "machines" | "run" | "power"> | undefined;
  /** Replaces the Consul client in tests. */
  readonly consul?: ConsulClient | undefined;
}

/** Each client is created once, when it is first read. Spreading a deployment reads them all. */
export interface Deployment extends Stack {
  readonly options: DeploymentOptions;
  /** @throws if the stack does not manage its own servers */
  readonly servers: Servers;
  /** Has the management token. Connects through the servers, or through the agents if the servers are not its own. */
  readonly consul: ConsulClient;
  /** The backup bucket, if the stack has one. */
  readonly bucket: Bucket | undefined;
  /** How to reach the Kubernetes cluster. Rejects if the stack has none. */
  readonly kubernetes: () => Promise<KubectlOptions>;
}

/**
 * Reads a stack once. Sends nothing to its cluster.
 * @param stackRef a stack name, which may be fully qualified
 * @throws if the stack does not exist or is not deployed, its settings are invalid, or the Pulumi CLI is missing
 */
export async function openDeployment(stackRef: string, options: DeploymentOptions = {}): Promise<Deployment> {
  return createDeployment(await readStack(stackRef, options), options);
}

/** Reads the stack again, after an update has changed its outputs. */
export function reopenDeployment({ name, reference = name, options, component }: Deployment): Promise<Deployment> {
  return openDeployment(reference, { ...options, component });
}

/** Returns the deployment that manages the servers: the given one, or the one in its `consul:serversStack`. */
export async function openServersDeployment(deployment: Deployment): Promise<Deployment> {
  if (deployment.settings.serversStack === undefined) return deployment;

  return createDeployment(await readServersStack(deployment), deployment.options);
}

export function createDeployment(stack: Stack, options: DeploymentOptions = {}): Deployment {
  let servers: Servers | undefined;
  let { consul } = options;
  let kubernetes: Promise<KubectlOptions> | undefined;

  const deployment: Deployment = {
    ...stack,
    options,
    bucket: openBackupBucket(stack, options),
    get servers() {
      return (servers ??= createServers(stack, selectPlatform(deployment)));
    },
    get consul() {
      return (consul ??= guardClient(connectToConsul(deployment), watchLeader(deployment)));
    },
    kubernetes: () => (kubernetes ??= connectToKubernetes(deployment)),
  };
  return deployment;
}

function openBackupBucket({ settings: { backups }, cloud }: Stack, options: DeploymentOptions): Bucket | undefined {
  if (backups?.bucket === undefined) return undefined;

  const endpoints = { endpoint: options.ossEndpoint, serverEndpoint: options.serverOssEndpoint };
  return new Bucket({ name: backups.bucket, prefix: backups.prefix, cloud, ...endpoints });
}

function selectPlatform(deployment: Deployment): ServerPlatform {
  const { servers, serversStack } = deployment.settings;

  switch (servers?.platform) {
    case "ecs":
      return createEcsPlatform(deployment, servers, deployment.options.cloud ?? ecsApi(deployment.cloud));
    case "kubernetes":
      return createKubernetesPlatform(servers.count, deployment.kubernetes);
    case "local":
      return createLocalPlatform(deployment, servers.nodes);
    case "existing":
      throw new Error(
        "this stack uses existing servers and does not manage them: " +
          `run \`consul operator raft list-peers\` on one of them, ${withOwnToken}`,
      );
    default:
      throw new Error(
        `the servers are managed by another stack: run this command on ${serversStack ?? "that stack"}, ` +
          "which also covers this stack's agents",
      );
  }
}

function connectToConsul(deployment: Deployment): ConsulClient {
  const { settings, outputs, kubernetes } = deployment;
  const token = outputs.managementToken;

  if (!connectsThroughAgents(settings)) {
    const { servers } = deployment;
    return createRemoteClient({ transport: servers, limits: servers.limits, token, managementToken: token });
  }

  if (settings.cluster === undefined) {
    throw new Error("the stack has neither servers nor Kubernetes agents to send requests through");
  }
  return createRemoteClient({ transport: createAgentTransport(kubernetes), limits: execLimits, token });
}

async function connectToKubernetes({ name, settings, cloud, options }: Deployment): Promise<KubectlOptions> {
  const { cluster } = settings;
  if (cluster === undefined) throw new Error(`${name} has no Kubernetes cluster: consul:cluster is not set`);

  return resolveClusterAccess({ cluster, cloud }, options.context);
}
