// The links from tokens and roles to policies and roles. Consul links by ID, and gives a policy or role that is created
// again a new one, so its links have to be written again.

import { SnapshotSummary } from "../snapshots/summary";
import { aclId, AclObject, formatAclObject, LinkTarget, listLinks } from "./acl-objects";

export interface Link {
  readonly holder: AclObject;
  readonly target: LinkTarget;
}

export function getLinkId({ holder, target }: Link): string {
  return `link ${aclId(holder)} ${aclId(target)}`;
}

export function formatLink({ holder, target }: Link): string {
  return `${formatAclObject(holder)} to ${aclId(target)}`;
}

export function listAllLinks(holders: readonly AclObject[]): Link[] {
  return holders.flatMap((holder) => listLinks(holder).map((target) => ({ holder, target })));
}

/** Returns a function that finds an object among those of another state: by ID, as after a rename, or else by name. */
export function createFinder(objects: readonly AclObject[]): (object: AclObject) => AclObject | undefined {
  const byId = new Map(objects.map((object) => [`${object.kind} ${object.id}`, object]));
  // Consul compares names case-insensitively.
  const byName = new Map(objects.map((object) => [aclId(object).toLowerCase(), object]));

  return (object) => byId.get(`${object.kind} ${object.id}`) ?? byName.get(aclId(object).toLowerCase());
}

/** A link of the snapshot, between the objects that the cluster has after the restore. */
interface SavedLink extends Link {
  readonly state: "present" | "target-missing" | "target-was-deleted" | "removed" | "holder-restored";
}

/** @param storedLinks the cluster's */
export function compareLinks(
  saved: readonly AclObject[],
  live: readonly AclObject[],
  restored: ReadonlySet<AclObject>,
  storedLinks: SnapshotSummary["aclLinks"],
): SavedLink[] {
  const savedByName = new Map(saved.map((object) => [aclId(object), object]));
  const find = createFinder([...live, ...restored]);
  const liveIds = new Set(live.map(({ id }) => id));
  const liveLinks = new Set(listAllLinks(live).map(getLinkId));

  return listAllLinks(saved).flatMap((link): SavedLink[] => {
    const [holder, savedTarget] = [find(link.holder), savedByName.get(aclId(link.target))];
    if (holder === undefined || savedTarget === undefined) return [];

    const target = find(savedTarget);
    if (target === undefined) return [{ holder, target: savedTarget, state: "target-missing" }];
    if (restored.has(holder)) return [{ holder, target, state: "holder-restored" }];
    if (liveLinks.has(getLinkId({ holder, target }))) return [{ holder, target, state: "present" }];

    // Consul keeps a link to a deleted object until its holder is written again, and only hides it.
    const dangling = (storedLinks.get(holder.id) ?? []).filter(
      ({ kind, id }) => kind === target.kind && !liveIds.has(id),
    );
    const wasDeleted = dangling.some(({ id, name }) => id === savedTarget.id || name === savedTarget.name);
    return [{ holder, target, state: wasDeleted ? "target-was-deleted" : "removed" }];
  });
}
