// Carries out an action. The pods that it was planned from may be outdated, because a watch can lag or break without
// notice, so each change is first confirmed with the API server. The exception is a fallback check, which is for its outage.

import { matchesService } from "../../consul/service-patterns";
import type { Action, InstanceAction } from "./action";
import type { Agents } from "./agents";
import { buildPortFields, canRemoveUnconfirmed, findPortCheck, isFallbackCheck } from "./checks";
import { catalogErrorPrefix, ControllerConfig, listNamespaceServices } from "./config";
import type { Kubernetes } from "./kubernetes";
import { canOwn, mayBecomeOwner } from "./match";
import { Pod, summarizePod } from "./pod";

export interface Clients {
  readonly config: ControllerConfig;
  readonly agents: Agents;
  readonly kubernetes: Kubernetes;
}

export interface NodeAddress {
  readonly name: string;
  readonly ip: string;
}

export class CatalogError extends Error {}

/** Far less than a write blocks without a leader, so the action after such a write checks again. */
const leaderCheckMs = 250;

/**
 * @param checkLeader from `createLeaderCheck`
 * @returns false if the action is outdated, and nothing has changed
 */
export async function applyAction(
  clients: Clients,
  node: NodeAddress,
  action: Action,
  checkLeader: () => Promise<void>,
): Promise<boolean> {
  const { agents, kubernetes } = clients;
  if ("pod" in action) {
    const isOpen = action.type === "open-gate";
    return kubernetes.setGate(action.pod, isOpen, describeGate(action.pod, isOpen));
  }

  const { instance } = action.match;
  await checkLeader();
  if (!(await confirm(clients, node, action))) return false;

  switch (action.type) {
    case "add-check":
      await agents.addCheck(node.ip, instance.id, action.check);
      break;
    case "remove-check": {
      // The agent removes a check from the catalog with the token that added it, which may have been revoked since.
      const check = { id: action.checkId, name: "Being removed", notes: "", isPassing: true };
      await agents.addCheck(node.ip, instance.id, { ...check, fields: buildPortFields(instance) });
      await agents.removeCheck(node.ip, action.checkId);
      break;
    }
    case "expire-heartbeat":
      await agents.expireHeartbeat(node.ip, action.checkId);
      break;
    case "deregister":
      await agents.deregister(node.ip, instance.id);
  }
  return true;
}

/**
 * Without a leader, a change blocks the agent, so that other services miss their heartbeats. With a revoked token, it
 * never reaches the catalog. Consecutive actions share a success, because each check is a consistent read.
 */
export function createLeaderCheck(agents: Agents, { ip, name }: NodeAddress, now: () => number): () => Promise<void> {
  let passedAt = -Infinity;

  return async () => {
    // The clock can be set back.
    if (Math.abs(now() - passedAt) < leaderCheckMs) return;

    try {
      await agents.checkLeader(ip, name);
    } catch (error) {
      throw new CatalogError(catalogErrorPrefix + (error as Error).message);
    }
    passedAt = now();
  };
}

async function confirm(clients: Clients, node: NodeAddress, action: InstanceAction): Promise<boolean> {
  const { instance } = action.match;

  if (action.type === "remove-check") {
    if (action.isNeededByCallers || isFallbackCheck(action.checkId)) return true;

    return isOwnerCurrent(clients, node, action).catch((error: unknown) => {
      if (canRemoveUnconfirmed(instance, action.checkId)) return true;
      throw error;
    });
  }

  const substitute = action.type === "add-check" ? action.substitute : undefined;
  const isFallback = action.type === "add-check" && isFallbackCheck(action.check.id);
  const [isSameSubstitute, isSameOwner] = await Promise.all([
    substitute === undefined || isCurrent(clients, substitute),
    isFallback || isOwnerCurrent(clients, node, action),
  ]);
  if (!isSameSubstitute || !isSameOwner) return false;

  // Meanwhile, another pod may have registered the same ID.
  const needsClosedPort = action.type === "deregister" && !action.isCertain;
  const instances = await clients.agents.readInstances(node.ip, { omitsChecks: !needsClosedPort });
  const current = instances.find(({ id }) => id === instance.id);
  if (current?.address !== instance.address || current.port !== instance.port) return false;
  return !needsClosedPort || findPortCheck(current)?.isPassing === false;
}

async function isCurrent({ kubernetes }: Clients, { namespace, name, resourceVersion }: Pod): Promise<boolean> {
  return (await kubernetes.getPod(namespace, name))?.metadata.resourceVersion === resourceVersion;
}

async function isOwnerCurrent(clients: Clients, node: NodeAddress, { type, match }: InstanceAction): Promise<boolean> {
  const { config, kubernetes } = clients;
  const { instance, pod } = match;

  if (pod && pod.phase !== "ended") return isCurrent(clients, pod);

  const isNewOwner = (other: Pod): boolean =>
    other.phase !== "ended" && (canOwn(other, instance) || (type === "deregister" && mayBecomeOwner(other, instance)));

  for (const namespace of config.namespaces) {
    if (!matchesService(listNamespaceServices(namespace), instance.service)) continue;

    const objects = await kubernetes.listNodePods(namespace.name, node.name);
    if (objects.some((object) => isNewOwner(summarizePod(object, namespace)))) return false;
  }
  return true;
}

function describeGate({ ip, nodeName, services }: Pod, isOpen: boolean): string {
  if (isOpen) return "The pod has passed its checks in Consul";
  return (
    `Waiting for a passing instance at ${ip} on the Consul agent of ${nodeName}. The pod can register ` +
    `${[...new Set(services)].join(", ") || "no service"}. Check its log, its token and the address that it registers`
  );
}
