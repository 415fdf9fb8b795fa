import { createEcsTransport } from "../../components/ecs/transport";
import { Cloud } from "../../lib/alicloud/cloud";
import { ecsApi } from "../../lib/alicloud/ecs-api";
import { withOwnToken } from "../../lib/consul/hints";
import { aclDir, dataMount, etcDir } from "../../lib/consul/instance/layout";
import { podLayout } from "../../lib/consul/pod/pod";
import { formatCommand } from "../../lib/hints";
import { KubectlOptions } from "../../lib/transport/kubectl";
import { createPodTransport } from "../../lib/transport/pod-transport";
import { Transport } from "../../lib/transport/transport";
import { ClusterDirectory, readRunState } from "../local-cluster/cluster-directory";
import { createLocalRunner } from "../local-cluster/local-runner";
import { deferClusterAccess } from "./cluster-access";
import type { Stack } from "./stack";

/** Where Consul keeps things on a server. A value is "" if it does not apply to the platform. */
interface ServerLayout {
  readonly dataDir: string;
  readonly snapshotDir: string;
  /** A glob that matches Consul's systemd units. */
  readonly unitPattern: string;
  /** Files and directories that contain secrets. */
  readonly secretPaths: readonly string[];
}

/** Runs commands on the servers of a stack. */
export interface ServerTransport extends Transport {
  readonly layout: ServerLayout;
}

export interface TransportOptions {
  /** Replaces the ECS API in tests. */
  readonly cloud?: Pick<Cloud, "machines" | "run"> | undefined;
  /** The kubectl context of the cluster that runs the servers. Defaults to the one in the settings. */
  readonly context?: string | undefined;
}

type Nodes = readonly { readonly name: string; readonly address: string }[];

/** @throws if the stack does not manage its own servers */
export function createServerTransport(stack: Stack, { cloud, context }: TransportOptions = {}): ServerTransport {
  const { servers, serversStack, cluster } = stack.settings;
  switch (servers?.platform) {
    case "ecs":
      return connectToEcsServers(stack, servers, cloud ?? ecsApi(stack.cloud));
    case "kubernetes":
      if (!cluster) throw new Error("consul:cluster is required when the servers run on Kubernetes");
      return createKubernetesTransport(servers.count, deferClusterAccess({ cluster, cloud: stack.cloud }, context));
    case "local":
      return createLocalTransport(stack, servers.nodes);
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

function connectToEcsServers(
  { settings }: Stack,
  { nodes, vpcId }: { readonly nodes: Nodes; readonly vpcId: string },
  cloud: Pick<Cloud, "machines" | "run">,
): ServerTransport {
  const tag = { key: "consul-datacenter", value: settings.datacenter };
  const transport = createEcsTransport({ cloud, servers: nodes.map(({ name }) => name), vpcId, tag });
  return {
    ...transport,
    layout: {
      dataDir: dataMount,
      snapshotDir: settings.backups ? `${dataMount}/snapshots` : "",
      unitPattern: "consul*",
      secretPaths: [etcDir, aclDir],
    },
    run: (instances, command, timeoutSeconds = 60) => transport.run(instances, command, timeoutSeconds),
  };
}

function createKubernetesTransport(serverCount: number, getAccess: () => Promise<KubectlOptions>): ServerTransport {
  return {
    ...createPodTransport(serverCount, getAccess),
    // Only the CronJob mounts the snapshot volume.
    layout: { dataDir: podLayout.dataDir, snapshotDir: "", unitPattern: "", secretPaths: [podLayout.secretDir] },
  };
}

function createLocalTransport({ directory = "", name: stackName }: Stack, nodes: Nodes): ServerTransport {
  const { tokenFile } = new ClusterDirectory(directory);
  return {
    names: nodes.map(({ name }) => name),
    // A local server has no data disk of its own to report on.
    layout: { dataDir: "", snapshotDir: "", unitPattern: "", secretPaths: [] },
    list: () => {
      const runningNodes = readRunState(directory)?.nodes;
      if (!runningNodes) {
        const message = `no local cluster is running in ${directory}: start it with ${formatCommand("start", `--stack ${stackName}`)}`;
        return Promise.reject(new Error(message));
      }

      const hosts = nodes.map(({ name }) => ({
        id: `process of ${name}`,
        name,
        status: runningNodes.has(name) ? "Running" : "Ended",
      }));
      return Promise.resolve(hosts);
    },
    run: createLocalRunner(nodes, tokenFile),
  };
}
