import { resolve } from "path";
import { getLocalLayout } from "../../../lib/consul/config/local-layout";
import { formatCommand } from "../../../lib/util/hints";
import { execLimits } from "../../../lib/transport/encrypted-exchange";
import type { Host } from "../../../lib/transport/transport";
import { ClusterDirectory, readRunState } from "../../local-cluster/cluster-directory";
import { connectToSupervisor } from "../../local-cluster/control";
import { createLocalRunner } from "../../local-cluster/local-runner";
import { createLogFileReader } from "../logs/log-file";
import type { Stack } from "../stack";
import { createHttpsTunnels, ServerAddress } from "../tunnels/tunnel";
import type { ServerPlatform } from "./platform";

/** Reaches the processes of a local cluster. The cluster's supervisor never restarts a process by itself. */
export function createLocalPlatform(
  { directory = "", name: stackName, outputs }: Stack,
  nodes: readonly ServerAddress[],
): ServerPlatform {
  const names = nodes.map(({ name }) => name);
  const connect = () => connectToSupervisor(directory, () => undefined);

  const list = (): Promise<Host[]> => {
    const running = readRunState(directory)?.nodes;
    if (!running) {
      const start = formatCommand("start", `--stack ${stackName}`);
      return Promise.reject(new Error(`no local cluster is running in ${directory}: start it with ${start}`));
    }

    // The command waits until all servers are healthy, so it must start every one that has exited.
    const exited = names.filter((name) => !running.has(name));
    const restartCommand = formatCommand("server", `restart ${exited.join(" ")} --stack ${stackName}`);

    return Promise.resolve(
      names.map((name) => ({
        id: `process of ${name}`,
        name,
        ...(running.has(name) ? { status: "Running" } : { status: "Ended", restartCommand }),
      })),
    );
  };

  return {
    platform: "local",
    nodes,
    names,
    layout: {
      // A local server has no data disk of its own to report on.
      dataDir: "",
      snapshotDir: "",
      unitPattern: "",
      secretPaths: [],
    },
    limits: execLimits,
    logSelectors: [],
    consulShell: "sh",
    stoppedCondition: undefined,

    list,
    run: createLocalRunner(nodes, new ClusterDirectory(directory).tokenFile),
    stop: async (server) => connect().stopNode(server),
    start: async (server) => connect().startNode(server),
    getDataDirectory: (server) => resolve(directory, getLocalLayout(server).dataDir),
    getConsulBinary: () => readRunState(directory)?.binary ?? "consul",
    createLogReader: (server, range) => createLogFileReader(new ClusterDirectory(directory).logFile(server), range),
    tunnel: () => Promise.resolve(createHttpsTunnels(nodes, outputs.caCertificate)),
  };
}
