// Finds unmanaged data that registering an external service would overwrite: its node, and any check on that node with
// the same ID. Data is managed if the stack has a record of it in the ledger.

import { isDeepStrictEqual } from "util";
import { changedNodeFields } from "./compare";
import type { LedgerRecord } from "./ledger";
import { DeclaredItem, idOf, ItemRef, Json, LiveItem } from "../consul/kinds/model";
import { normalize } from "../consul/kinds/normalize";
import { agentCheckId, Check, checksOf, nodeOf } from "../consul/kinds/registration";

export interface Collision {
  readonly reason: string;
  /** Whether `push` may overwrite it. */
  readonly canForce: boolean;
}

/** What is registered on one node, and which of it this stack manages. */
interface NodeState {
  readonly live: readonly LiveItem[];
  readonly unmanaged: readonly LiveItem[];
  readonly records: readonly LedgerRecord[];
  /** Whether this stack has written the node's own fields. */
  readonly isManaged: boolean;
}

/** The unmanaged data that each declared service would overwrite, by its ID. @param records this stack's records */
export function findCollisions(
  declared: readonly DeclaredItem[],
  records: readonly LedgerRecord[],
  live: readonly LiveItem[],
): Map<string, Collision> {
  const services = declared.filter(isService);
  const ownIds = new Set([...services, ...records].map(idOf));
  const skipsNodeUpdate = new Set(services.filter(({ value }) => (value as Json).SkipNodeUpdate).map(idOf));
  const liveByNode = Map.groupBy(live.filter(isService), nodeOf);
  const recordsByNode = Map.groupBy(records.filter(isService), nodeOf);

  const collisions = new Map<string, Collision>();
  for (const service of services) {
    const liveOnNode = liveByNode.get(nodeOf(service)) ?? [];
    const recordsOnNode = recordsByNode.get(nodeOf(service)) ?? [];
    const node = {
      live: liveOnNode,
      unmanaged: liveOnNode.filter((item) => !ownIds.has(idOf(item))),
      records: recordsOnNode,
      isManaged: recordsOnNode.some((record) => !skipsNodeUpdate.has(idOf(record))),
    };

    const found = [...nodeCollisions(service, node), ...checkCollisions(service, node)];
    if (found.length === 0) continue;
    collisions.set(idOf(service), {
      reason: found.map(({ reason }) => reason).join(". "),
      canForce: found.every(({ canForce }) => canForce),
    });
  }
  return collisions;
}

function isService({ kind }: ItemRef): boolean {
  return kind === "services";
}

function nodeCollisions(service: DeclaredItem, { live: [existing], unmanaged, isManaged }: NodeState): Collision[] {
  const fields = existing ? changedNodeFields(service, existing) : [];
  if (fields.length === 0) return [];

  if (checksOf(existing?.value).some(({ CheckID }) => CheckID === agentCheckId)) {
    return [{ reason: "its node runs a Consul agent; use another Node", canForce: false }];
  }
  if (isManaged || unmanaged.length === 0) return [];
  return [
    { reason: `it changes ${fields.join(", ")} of an unmanaged node; SkipNodeUpdate avoids that`, canForce: true },
  ];
}

function checkCollisions(service: DeclaredItem, { live, unmanaged, records }: NodeState): Collision[] {
  const managedNodeChecks = records.flatMap(({ nodeChecks = [] }) => nodeChecks);
  const isUnmanagedNodeCheck = ({ CheckID, ServiceID }: Check): boolean =>
    !ServiceID && !managedNodeChecks.includes(CheckID);

  // Every service is read with the checks of its node, so the first one has them all.
  const nodeChecks = live.slice(0, 1).flatMap(normalizedChecks).filter(isUnmanagedNodeCheck);
  const serviceChecks = unmanaged.flatMap(normalizedChecks).filter(({ ServiceID }) => ServiceID);

  return normalizedChecks(service).flatMap((check): Collision[] => {
    const other = [...serviceChecks, ...nodeChecks].find(
      ({ CheckID }) => CheckID.toLowerCase() === check.CheckID.toLowerCase(),
    );
    if (!other || isDeepStrictEqual(other, check)) return [];

    if (other.ServiceID) {
      const reason = `check ${other.CheckID} belongs to the unmanaged service ${other.ServiceID}; use another CheckID`;
      return [{ reason, canForce: false }];
    }
    return [{ reason: `it replaces the unmanaged node check ${other.CheckID}`, canForce: true }];
  });
}

function normalizedChecks(item: DeclaredItem | LiveItem): Check[] {
  return checksOf(normalize(item));
}
