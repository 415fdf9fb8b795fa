import { Cloud } from "../components/ecs/cloud";
import { ecsApi } from "../components/ecs/ecs-api";
import { machineWay } from "../components/ecs/machine-way";
import { podWay } from "../components/kubernetes/pod-way";
import { Way } from "../components/servers/way";
import { withOwnToken } from "../consul/hints";
import { aclDir, dataMount, etcDir } from "../consul/machine/layout";
import { podLayout } from "../consul/pod/pod";
import { RunDirectory, runningIn } from "../local/directory";
import { runAt } from "../local/server-commands";
import { KubectlOptions } from "../components/kubernetes/kubectl";
import type { Stack } from "./stack";

/** The way to a stack's servers, and where a server has its things. */
export interface Servers extends Way {
  /** Paths on a server; "" for what there is not. `secrets` are the files and directories with secrets. */
  readonly places: {
    readonly data: string;
    readonly snapshots: string;
    readonly units: string;
    readonly secrets: readonly string[];
  };
}

export interface WayOptions {
  /** Another way to the machines than the ECS API, for tests. */
  readonly cloud?: Pick<Cloud, "machines" | "run"> | undefined;
  /** The kubectl context of the cluster that has the servers; found by the settings unless given. */
  readonly context?: string | undefined;
}

/** The way to a stack's servers. @throws where the stack has none, with the stack that has them */
export function serversOf(stack: Stack, { cloud, context }: WayOptions = {}): Servers {
  const { servers, serversStack, cluster } = stack.settings;
  switch (servers?.platform) {
    case "ecs":
      return machineServers(stack, servers, cloud ?? ecsApi(stack.cloud));
    case "kubernetes":
      if (!cluster) throw new Error("settings with servers in a cluster and without the cluster");
      return podServers(servers.count, { ...cluster, context: context ?? cluster.context });
    case "local":
      return processServers(stack, servers.nodes);
    case "existing":
      throw new Error(
        `its servers are existing ones, which this program does not look after: ask one of them, \`consul operator raft list-peers\`, ${withOwnToken}`,
      );
    default:
      throw new Error(
        `its servers are in another stack: ask ${serversStack ?? "that one"}, which sees these agents too`,
      );
  }
}

type Nodes = readonly { readonly name: string; readonly address: string }[];

function machineServers(
  { settings }: Stack,
  { nodes, vpcId }: { readonly nodes: Nodes; readonly vpcId: string },
  cloud: Pick<Cloud, "machines" | "run">,
): Servers {
  const tag = { key: "consul-datacenter", value: settings.datacenter };
  const way = machineWay({ cloud, servers: nodes.map(({ name }) => name), vpcId, tag });
  return {
    ...way,
    places: {
      data: dataMount,
      snapshots: settings.backups ? `${dataMount}/snapshots` : "",
      units: "consul*",
      secrets: [etcDir, aclDir],
    },
    run: (machines, command, seconds = 60) => way.run(machines, command, seconds),
  };
}

function podServers(count: number, cluster: KubectlOptions): Servers {
  return {
    ...podWay(count, () => Promise.resolve(cluster)),
    // The volume of snapshots is the CronJob's alone.
    places: { data: podLayout.dataDir, snapshots: "", units: "", secrets: [podLayout.secretDir] },
  };
}

function processServers({ directory = "", name: stack }: Stack, nodes: Nodes): Servers {
  const { tokenFile } = new RunDirectory(directory);
  return {
    names: nodes.map(({ name }) => name),
    // Its disk is the whole machine's.
    places: { data: "", snapshots: "", units: "", secrets: [] },
    list: () => {
      const running = runningIn(directory)?.nodes;
      if (!running) return Promise.reject(new Error(`no cluster runs in ${directory}: npm start -- --stack ${stack}`));
      const status = (name: string) => (running.has(name) ? "Running" : "Ended");
      return Promise.resolve(nodes.map(({ name }) => ({ id: `process of ${name}`, name, status: status(name) })));
    },
    run: runAt(nodes, tokenFile),
  };
}
