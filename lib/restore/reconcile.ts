// Consul's own restore replaces all of its state. These requests then bring back what describes the present.

import { Json, omit } from "../consul/kinds/model";
import { getAll, Request, Send } from "../consul/api/client";
import { deregister, readNodes } from "../consul/kinds/catalog";
import { operationPrefix } from "../consul/lock/operation-lock";
import { pendingRestoreKey } from "../snapshots/cluster";
import { SnapshotSummary } from "../snapshots/summary";
import { aclId, AclObject, listAclChanges } from "./acl-objects";
import { isManagementToken } from "./acl-selection";
import { replaceNode } from "./node-changes";
import { NodeListing } from "./objects";
import { describesCluster } from "./records";

/** Management tokens come first: the others are written with the current one, which the snapshot may not have. */
export function reconcileAcls(saved: readonly AclObject[], wanted: readonly AclObject[]): Request[] {
  const managementTokens = wanted.filter(isManagementToken).sort((a, b) => Number(b.isAdmin) - Number(a.isAdmin));
  const firstIds = managementTokens.map(aclId);

  const changes = listAclChanges(saved, wanted);
  const first = firstIds.flatMap((id) => changes.filter((change) => change.id === id));
  return [...first, ...changes.filter((change) => !first.includes(change))].flatMap(({ requests }) => requests);
}

/** Returns the secrets of the tokens that may have all permissions right after the restore. */
export function listAdminTokens(saved: readonly AclObject[], live: readonly AclObject[]): string[] {
  // The leader creates the management token that it was started with, even if that has been revoked since.
  const candidates = [
    ...saved.filter(({ kind, isAdmin }) => kind === "token" && isAdmin),
    ...live.filter(isManagementToken),
  ];
  return candidates.map(({ value }) => String(value.SecretID));
}

/** Covers this program's own keys, the autopilot settings, the nodes of agents, and the sessions that have ended. */
export async function reconcileCluster(
  send: Send,
  saved: SnapshotSummary,
  live: SnapshotSummary,
  activeNodes: readonly NodeListing[],
): Promise<Request[]> {
  const paths = ["operator/autopilot/configuration", "kv/consul-snapshot/?recurse", `kv/${operationPrefix}?recurse`];
  const [autopilot, ...keyLists] = await getAll<Json | Json[]>(send, paths);
  const keys = (keyLists as (Json[] | undefined)[])
    .flatMap((list = []) => list)
    .filter(({ Key }) => describesCluster(String(Key)) && Key !== pendingRestoreKey);

  // An old node ID would keep the agent out of the catalog, and an old address would be served until its next sync.
  const changedNodes = activeNodes.filter(({ Node, ID, Address }) => {
    const old = saved.nodes.get(Node.toLowerCase());
    return old?.ID !== ID || old.Address !== Address;
  });
  const nodes = await readNodes(
    send,
    changedNodes.map(({ Node }) => Node),
  );

  const liveSessions = new Set(live.sessionIds);
  return [
    ...keys.map(({ Key, Value }) => put("txn", [{ KV: { Verb: "set", Key, Value } }])),
    put("operator/autopilot/configuration", omit((autopilot ?? {}) as Json, "CreateIndex", "ModifyIndex")),
    ...saved.sessionIds.filter((id) => !liveSessions.has(id)).map((id) => put(`session/destroy/${id}`, {})),
    ...nodes.flatMap((node) => [deregister({ Node: node.node.Node }), ...replaceNode(node, undefined)]),
  ];
}

function put(path: string, body: unknown): Request {
  return { method: "PUT", path, body: JSON.stringify(body) };
}
