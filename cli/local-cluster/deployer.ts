// The equivalent of `pulumi up` for a running local cluster.

import { aclOwners } from "../../lib/consul/acl";
import { applyAclObjects, Command, removeOtherKeys, useGossipKeys } from "../../lib/consul/commands";
import { ConfigTree } from "../../lib/consul/config-tree";
import { ConsulNode, stableJson } from "../../lib/consul/node";
import { createOperationLock, holdIfAvailable, OperationLock } from "../../lib/consul/operation-lock";
import { selectRestartConfig } from "../../lib/consul/reload";
import { QuorumGate } from "../../lib/transport/quorum-gate";
import { createServerSend } from "../../lib/transport/server-requests";
import { Host, runOnAnyHost, Transport } from "../../lib/transport/transport";
import { gate as gateSchema } from "../../settings/servers";
import { loadPlaintextConfig, parseConfigValue } from "../project/stack-file";
import type { Caller, Supervisor } from "./control";
import { createLocalRunner } from "./local-runner";
import { ensureManagementToken, revokeOldManagementTokens } from "./management-token";
import { syncLocalPeers } from "./peers";
import type { Cluster } from "./supervisor";

/** One deployment in progress. */
interface Update extends Caller {
  readonly lock: OperationLock;
}

/** What the cluster runs. Like Pulumi's state, it changes only when a step of an update has succeeded. */
interface Deployed {
  readonly nodes: Map<string, ConsulNode>;
  stackFile: string;
  resourceNames: readonly string[];
}

/** Records what a cluster that has just started runs. @returns a function that handles one request */
export function prepareSupervisor(cluster: Cluster): (caller: Caller) => Supervisor {
  const readStackFile = (): string => stableJson(cluster.readSettings());
  const deployed: Deployed = {
    nodes: new Map(cluster.nodes.map((node) => [node.name, node])),
    stackFile: readStackFile(),
    resourceNames: cluster.spec.resourceNames,
  };

  return (caller) => ({
    up: async () => {
      const stackFile = readStackFile();
      const lock = createLock(cluster, caller);
      try {
        await deploy(cluster, deployed.nodes, { ...caller, lock });
      } finally {
        await lock.release();
      }
      Object.assign(deployed, { stackFile, resourceNames: cluster.spec.resourceNames });
    },
    hasChanges: () => Promise.resolve(readStackFile() !== deployed.stackFile),
    listResourceNames: () => Promise.resolve(deployed.resourceNames),
    stopNode: (name) => cluster.stopNode(name),
    startNode: (name) => {
      if (cluster.pid(name) === undefined) cluster.start(name);
      return Promise.resolve();
    },
    readCredentials: () => {
      const { managementToken, rotatedTokens, agentToken, gossipKeys } = cluster.spec;
      const management = rotatedTokens ?? { current: managementToken, previous: [], servers: [], keepPrevious: false };
      return Promise.resolve({ management, agentToken, gossipKeys, knownGossipKeys: gossipKeys });
    },
  });
}

function createLock(cluster: Cluster, { onProgress, locks, signal }: Caller): OperationLock {
  return createOperationLock({
    // The servers can change during an update.
    send: (requests) => createServerSend(createTransport(cluster))(requests),
    cluster: cluster.stack,
    activity: `deploy ${cluster.stack}`,
    inherited: locks,
    isRepair: true,
    onProgress,
    signal,
  });
}

/** @throws if the update was cancelled, or another operation holds the lock */
async function assertMayChange({ lock, signal }: Update): Promise<void> {
  await holdIfAvailable(lock);
  signal.throwIfAborted();
}

async function deploy(cluster: Cluster, deployedNodes: Deployed["nodes"], update: Update): Promise<void> {
  const { onProgress, signal } = update;

  await assertMayChange(update);
  await cluster.beginDeployment();
  const { gossipKeys, managementToken, acl } = cluster.spec;

  await ensureManagementToken(cluster);
  await cluster.applyAcl();
  await runOnServer(cluster, "cannot install the gossip keys", useGossipKeys(gossipKeys, managementToken));

  for (const node of cluster.nodes) {
    const previous = deployedNodes.get(node.name);
    if (stableJson(previous ?? {}) === stableJson(node)) continue;

    signal.throwIfAborted();
    onProgress(`${node.name}: ${await updateNode(cluster, update, node, previous)}`);
    deployedNodes.set(node.name, node);
  }

  // A node that is added again later must be started.
  for (const name of deployedNodes.keys()) {
    if (!cluster.nodes.some((node) => node.name === name)) deployedNodes.delete(name);
  }

  await assertMayChange(update);
  await revokeOldManagementTokens(cluster);

  const cleanUp = [...applyAclObjects(aclOwners.agents, acl), ...removeOtherKeys(gossipKeys)];
  await runOnServer(cluster, "cannot remove old keys and tokens", cleanUp);

  for (const change of await syncLocalPeers(cluster)) onProgress(change);
}

/** Updates a node as a deployment would: servers reload if they can, and agents restart. @returns what was done */
async function updateNode(
  cluster: Cluster,
  update: Update,
  node: ConsulNode,
  previous: ConsulNode | undefined,
): Promise<string> {
  const { name, role } = node;
  const isRunning = cluster.pid(name) !== undefined;
  if (previous !== undefined && !isRunning) return "not running, so it gets its new configuration at the next start";

  if (role === "server" && previous !== undefined) {
    if (getRestartConfig(previous) === getRestartConfig(node)) {
      cluster.writeNodeFiles(name);
      await cluster.waitFor(`${name} did not reload`, () => cluster.api(name).put("agent/reload"));
      return "reloaded";
    }
    await createGate(cluster, update).waitUntilSafeToStop(`cannot restart ${name}`, name);
    await assertMayChange(update);
  }

  await cluster.restart(name);
  await cluster.waitUntilReady();
  return isRunning ? "restarted" : "started";
}

function getRestartConfig({ files }: ConsulNode): string {
  const config = files.find(({ path }) => path.endsWith("/consul.json"))?.content ?? "{}";
  return stableJson(selectRestartConfig(JSON.parse(config) as ConfigTree));
}

function createGate(cluster: Cluster, { onProgress, signal }: Caller): QuorumGate {
  const gate = gateSchema.parse(parseConfigValue(loadPlaintextConfig(cluster.stack), "consul:gate") ?? {});
  return new QuorumGate({
    transport: createTransport(cluster),
    settings: { gate },
    pollIntervalMs: 200,
    onProgress,
    signal,
  });
}

async function runOnServer(cluster: Cluster, failure: string, command: Command): Promise<void> {
  const transport = createTransport(cluster);

  await cluster.waitFor(failure, async () => {
    const running = (await transport.list()).filter(({ status }) => status === "Running");
    await runOnAnyHost(transport, running, command);
  });
}

function createTransport(cluster: Cluster): Transport {
  const servers = cluster.nodes.filter(({ role }) => role === "server");
  const toHost = ({ name }: ConsulNode): Host => ({
    id: name,
    name,
    status: cluster.pid(name) === undefined ? "Stopped" : "Running",
  });

  return {
    names: servers.map(({ name }) => name),
    list: () => Promise.resolve(servers.map(toHost)),
    run: createLocalRunner(servers, cluster.tokenFile),
  };
}
