// What to write and what to revoke, so that Consul has exactly an owner's ACL objects.

import { isDeepStrictEqual } from "util";
import type { Request } from "../consul/api/client";
import type { AclObject } from "../consul/acl/objects";
import { AclKind, AclListEntry, getOwner, getSubject } from "../consul/acl/ownership";
import { shortDigest } from "../consul/config/secrets";
import { planRecord, RecordPlan } from "./record";

export type AclLists = Readonly<Record<"tokens" | "policies" | "methods" | "rules", readonly AclListEntry[]>>;

/** Its requests are sent in the order of the fields. */
export interface GrantsPlan {
  /** Deletes binding rules and auth methods. Consul deletes a method's tokens with it. */
  readonly loginDeletions: readonly Request[];
  /** The policies of logins to delete, with the tokens that logins have got. */
  readonly loginPolicyIds: readonly string[];
  /** The remaining deletions, and then the writes. */
  readonly changes: readonly Request[];
  /** Undefined if the owner has no tokens. */
  readonly record: RecordPlan | undefined;
  /** The holders to keep that have an undeclared token. */
  readonly kept: readonly string[];
  /** The holders whose current token someone has deleted. */
  readonly deleted: readonly string[];
  /** The policies that may have been changed since the last sync. */
  readonly editedPolicies: readonly AclListEntry[];
  /** Whether Consul lacks a declared object, has one to revoke, or has those of an earlier sync. */
  readonly differs: boolean;
}

export interface PlanOptions {
  /** The holders whose undeclared tokens stay valid. */
  readonly keep?: readonly string[] | undefined;
  /** The accessor IDs that the last update has applied. Undefined if they are unknown. */
  readonly applied?: ReadonlySet<string | undefined> | undefined;
}

interface ExistingObject {
  readonly kind: AclKind;
  /** As in `AclObject`. */
  readonly file: string;
  readonly id: string;
  readonly isOwned: boolean;
  readonly entry: AclListEntry;
}

/** In the order of creation. */
const paths = { policy: "acl/policy", token: "acl/token", method: "acl/auth-method", rule: "acl/binding-rule" };

/** The fields besides `Policies` that give a token permissions. */
const otherLinks = ["Roles", "ServiceIdentities", "NodeIdentities", "TemplatedPolicies"];

export function planGrants(
  lists: AclLists,
  owner: string,
  declaredObjects: readonly AclObject[],
  { keep = [], applied }: PlanOptions = {},
): GrantsPlan {
  const tokens = declaredObjects
    .filter(({ file }) => file.startsWith("token."))
    .map(({ content }) => JSON.parse(content) as AclListEntry);
  const revision = shortDigest(JSON.stringify(declaredObjects));
  const { record, isDeleted } = planRecord(lists, owner, tokens, revision, applied);
  const deletedFiles = tokens.filter(isDeleted).map(({ AccessorID }) => `token.${AccessorID}.json`);
  const objects = declaredObjects.filter(({ file }) => !deletedFiles.includes(file));

  const existing = listExistingObjects(lists, owner).filter(({ entry }) => entry !== record?.current);
  // Consul lets binding rules repeat. All but one of them count as undeclared.
  const byFile = new Map(existing.map((object) => [object.file, object]));
  const declared = new Set(objects.map(({ file }) => byFile.get(file)));

  const undeclared = existing.filter((object) => object.isOwned && !declared.has(object));
  const isKept = ({ kind, entry }: ExistingObject): boolean => kind === "token" && keep.includes(getSubject(entry));
  const listRevoked = (kind: AclKind) => undeclared.filter((object) => object.kind === kind && !isKept(object));
  const isLoginPolicy = ({ entry }: ExistingObject): boolean => entry.Name?.startsWith("login_") ?? false;

  const deletions = [...listRevoked("token"), ...listRevoked("policy").filter((policy) => !isLoginPolicy(policy))];
  const writes = (Object.keys(paths) as AclKind[]).flatMap((kind) =>
    objects
      .filter(({ file }) => file.startsWith(`${kind}.`))
      .flatMap((object) => planWrite(kind, object, byFile.get(object.file))),
  );

  return {
    loginDeletions: [...listRevoked("rule"), ...listRevoked("method")].map(toDeletion),
    loginPolicyIds: listRevoked("policy")
      .filter(isLoginPolicy)
      .map(({ id }) => id),
    changes: [...deletions.map(toDeletion), ...writes],
    record,
    kept: undeclared.filter(isKept).map(({ entry }) => getSubject(entry)),
    // A holder's current token comes first.
    deleted: [...Map.groupBy(tokens, getSubject)].flatMap(([holder, [token]]) =>
      token && isDeleted(token) ? holder : [],
    ),
    // A sync writes the record last.
    editedPolicies: existing
      .filter((object) => object.kind === "policy" && declared.has(object))
      .flatMap(({ entry }) => ((entry.ModifyIndex ?? 0) > (record?.current?.ModifyIndex ?? 0) ? entry : [])),
    differs:
      declared.has(undefined) ||
      !undeclared.every(isKept) ||
      record?.current?.Description !== record?.after.Description,
  };
}

function listExistingObjects({ tokens, policies, methods, rules }: AclLists, owner: string): ExistingObject[] {
  function describe(kind: AclKind, entry: AclListEntry, id = "", name = id): ExistingObject {
    const isOwned = getOwner(kind, entry) === owner;
    return { kind, file: `${kind}.${name}.json`, id, isOwned, entry };
  }

  return [
    ...tokens.map((entry) => describe("token", entry, entry.AccessorID)),
    ...policies.map((entry) => describe("policy", entry, entry.ID, entry.Name)),
    ...methods.map((entry) => describe("method", entry, entry.Name)),
    // A binding rule has no name, so its description starts with one. Two stacks may use the same name.
    ...rules.map((entry) => describe("rule", entry, entry.ID, getSubject(entry))).filter(({ isOwned }) => isOwned),
  ];
}

function toDeletion({ kind, id }: ExistingObject): Request {
  return { method: "DELETE", path: `${paths[kind]}/${id}` };
}

/** Only the list of tokens shows whether an object is up to date. The other kinds are always written. */
function planWrite(kind: AclKind, { content }: AclObject, existing: ExistingObject | undefined): Request[] {
  const desired = JSON.parse(content) as AclListEntry;
  if (kind === "token" && existing && isSameToken(existing.entry, desired)) return [];

  const path = existing ? `${paths[kind]}/${existing.id}` : paths[kind];
  return [{ method: "PUT", path, body: JSON.stringify(desired) }];
}

function isSameToken(existing: AclListEntry, desired: AclListEntry): boolean {
  const summarize = (token: AclListEntry): unknown[] => [
    token.Description,
    token.Policies?.map(({ Name }) => Name),
    otherLinks.map((field): unknown => Reflect.get(token, field) ?? []),
  ];
  return isDeepStrictEqual(summarize(existing), summarize(desired));
}
