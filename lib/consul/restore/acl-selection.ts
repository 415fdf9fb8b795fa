// Decides which ACL objects a cluster has after a restore. It keeps its own, except for those that the restore which is
// being undone had added.

import { Json } from "../../contents/model";
import { aclId, AclObject } from "./acl-objects";

/** Which of the objects that only the snapshot has come back. */
export type AclImport =
  /** None. If the cluster once had them, they were revoked. */
  | "none"
  /** All, except for the predecessors of the objects that this program has created in the cluster. */
  | "deleted"
  /** The policies and roles that users created, which grant nothing without a token. */
  | "user-rules"
  /** Also their tokens and auth methods, except for management tokens and tokens from logins. */
  | "user-tokens";

export interface AclSelection {
  /** The snapshot's objects that the cluster does not have, and gets. */
  readonly restored: readonly AclObject[];
  /** The snapshot's objects that the cluster does not have, and does not get. */
  readonly discarded: readonly AclObject[];
  /** The cluster's objects that the snapshot does not have, and that stay. */
  readonly created: readonly AclObject[];
  /** The cluster's objects that the snapshot does not have, and that an earlier restore added. */
  readonly undone: readonly AclObject[];
}

/** Consul's description of the token in `acl.tokens.initial_management`. Older versions use the second. */
const managementTokenDescriptions = ["Initial Management Token", "Master Token"];

/** @param added the `aclId` of the objects that were added by a restore which this snapshot undoes */
export function selectAclObjects(
  saved: readonly AclObject[],
  live: readonly AclObject[],
  mode: AclImport,
  added: ReadonlySet<string>,
): AclSelection {
  const missing = subtract(saved, live);
  const extra = subtract(live, saved);
  const restored = new Set(selectRestored(missing, [...saved, ...live], live, mode));

  // This program may have taken an object over since, and then relies on it.
  const isUndone = (object: AclObject) => added.has(aclId(object)) && getOwner(object) === undefined;
  return {
    restored: [...restored],
    discarded: missing.filter((object) => !restored.has(object)),
    created: extra.filter((object) => !isUndone(object)),
    undone: extra.filter(isUndone),
  };
}

/** Returns the objects that a cluster has once the selection is applied. */
export function applySelection(live: readonly AclObject[], { restored, undone }: AclSelection): AclObject[] {
  const removed = new Set(undone.map(aclId));
  return [...live.filter((object) => !removed.has(aclId(object))), ...subtract(restored, live)];
}

/** Whether an object is this stack's management token, or what remains of a revoked one. */
export function isManagementToken({ kind, description }: AclObject): boolean {
  const isRevoked = description.startsWith("Revoked management token");
  return kind === "token" && (isRevoked || managementTokenDescriptions.includes(description));
}

function selectRestored(
  missing: readonly AclObject[],
  all: readonly AclObject[],
  live: readonly AclObject[],
  mode: AclImport,
): AclObject[] {
  if (mode === "none") return [];
  if (mode === "deleted") {
    const liveOwners = new Set(live.flatMap((object) => getOwner(object) ?? []));
    return missing.filter((object) => !liveOwners.has(getOwner(object) ?? ""));
  }

  const createdByUsers = missing.filter((object) => getOwner(object) === undefined);
  const methods = createdByUsers.filter(({ kind }) => kind === "auth-method").map(({ name }) => name);

  // A restored token is linked to the cluster's role of the same name, if there is one.
  const adminRoles = all.filter(({ kind, isAdmin }) => kind === "role" && isAdmin).map(({ name }) => name);

  return createdByUsers.filter(({ kind, value, isAdmin }) => {
    if (kind === "policy" || kind === "role") return true;
    if (mode === "user-rules") return false;

    // A rule must not grant access through one of the cluster's own auth methods.
    if (kind === "binding-rule") return methods.includes(String(value.AuthMethod));

    const roles = (value.Roles ?? []) as readonly Json[];
    return !isAdmin && !roles.some(({ Name }) => adminRoles.includes(String(Name))) && !value.AuthMethod;
  });
}

/** Returns the objects that share neither ID nor name with any of `others`. */
function subtract(objects: readonly AclObject[], others: readonly AclObject[]): AclObject[] {
  const listKeys = (object: AclObject) => [`${object.kind} id ${object.id}`, aclId(object)];
  const taken = new Set(others.flatMap(listKeys));
  return objects.filter((object) => !listKeys(object).some((key) => taken.has(key)));
}

/** Returns what creates and revokes an object as one of a set: an owner label (lib/consul/acl.ts), or Consul itself. */
function getOwner(object: AclObject): string | undefined {
  if (isManagementToken(object)) return "consul";
  return /\[(consul-alicloud:[^\]]+)\]$/.exec(object.description)?.[1];
}
