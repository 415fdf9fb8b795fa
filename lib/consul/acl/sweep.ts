import { ports } from "../config/node-config";
import { ConsulNode, NodeLayout, publicFile } from "../node";
import { readScript, stripComments } from "../scripts";

/**
 * Adds host/shared/sweep.sh, which wraps the agent process, to an agent's files. The script can live in the configuration
 * directory because Consul loads only JSON and HCL files from there.
 */
export function addSweepScript(agent: ConsulNode, { configDir }: NodeLayout): ConsulNode {
  // The script waits for the servers' RPC port, which existing servers may have changed.
  const script = stripComments(readScript("host/shared/sweep.sh")).replaceAll(
    String(ports.rpc),
    String(getRpcPort(agent)),
  );
  return { ...agent, files: [...agent.files, publicFile(`${configDir}/sweep.sh`, "0644", script)] };
}

function getRpcPort({ files }: ConsulNode): number {
  const configFile = files.find(({ path }) => path.endsWith("/consul.json"));
  const config = JSON.parse(configFile?.content ?? "{}") as { ports?: { server?: number } };
  return config.ports?.server ?? ports.rpc;
}

/** The arguments that precede a node's command to run it under sweep.sh. Empty if the node does not have the script. */
export function getCommandWrapper({ files }: Pick<ConsulNode, "files">): string[] {
  const script = files.find(({ path }) => path.endsWith("/sweep.sh"));
  return script === undefined ? [] : ["/bin/sh", script.path];
}
