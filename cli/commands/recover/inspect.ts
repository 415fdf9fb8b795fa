// Collects what is known about each server of a stack. Changes nothing.

import { ports } from "../../../lib/consul/config/node-config";
import { Host, runOnHost } from "../../../lib/transport/transport";
import type { Deployment } from "../../deployment/deployment";
import type { Observation } from "./assess";
import { parseReport } from "./report";
import { findStorage } from "./storage";

export async function inspectServers(deployment: Deployment): Promise<Observation[]> {
  const hosts = await deployment.servers.list();
  return Promise.all(hosts.map((host) => inspectServer(deployment, host)));
}

async function inspectServer(deployment: Deployment, host: Host): Promise<Observation> {
  const { name } = host;
  const observation = await probeHost(deployment, host);
  if (observation.report?.data !== undefined || observation.report?.raft !== undefined) return observation;

  const storage = await findStorage(deployment, name).catch((error: unknown) => {
    return `storage that cannot be checked (${(error as Error).message})`;
  });
  return { ...observation, storage };
}

async function probeHost({ servers }: Deployment, host: Host): Promise<Observation> {
  const { name, status } = host;
  // The data directory of a local server can be read after its process has ended.
  if (status !== "Running" && servers.platform !== "local") return { name, host };

  const addresses = new Map(servers.nodes.map((node) => [node.name, `${node.address}:${ports.rpc}`]));
  const args = [servers.getDataDirectory(name), ...addresses.values()];
  const result = await runOnHost(servers, host, [{ script: "remote/recover/inspect.sh", args }]);
  if ("problem" in result) return { name, host, problem: result.problem };

  return { name, host, report: parseReport(result.output, addresses.get(name) ?? "") };
}
