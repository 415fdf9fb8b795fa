// Reads ACL objects through the HTTP API, and turns one set of them into another.

import { canonicalJson, digestOf, Json, omit } from "../../contents/model";
import { getAll, parseResponse, Request, Send } from "../client";
import { Change, pairByName, selectAction } from "./change";

/** The endpoint that lists each kind. An object refers only to the kinds before its own. */
const listPaths = {
  policy: "acl/policies",
  role: "acl/roles",
  "auth-method": "acl/auth-methods",
  "binding-rule": "acl/binding-rules",
  token: "acl/tokens",
} as const;

type AclKind = keyof typeof listPaths;

const aclKinds = Object.keys(listPaths) as AclKind[];

export interface AclObject {
  readonly kind: AclKind;
  /** Addresses the object in the API. Only a token and an auth method keep theirs when they are created again. */
  readonly id: string;
  /** What identifies the object in any cluster: a name, or a digest of a token's secret or of a rule. Not secret. */
  readonly name: string;
  readonly description: string;
  /** The body that creates the object. It links to policies and roles by name. Secret. */
  readonly value: Json;
  /** Whether it has the global-management policy itself, and not only through a role. */
  readonly isAdmin: boolean;
}

const builtInIdPrefix = "00000000-0000-0000-0000-";
const globalManagementPolicyId = `${builtInIdPrefix}000000000001`;

/** Returns a name that is unique among objects of all kinds. */
export function aclId({ kind, name }: AclObject): string {
  return `${kind} ${name}`;
}

/** @returns undefined if ACLs are disabled */
export async function readAclObjects(send: Send): Promise<AclObject[] | undefined> {
  const responses = await send(aclKinds.map((kind) => ({ method: "GET", path: `${listPaths[kind]}?consistent` })));
  if (responses.some(({ status }) => status === 401)) return undefined;

  const [policies = [], roles = [], methods = [], rules = [], tokens = []] = responses.map(
    (response) => (parseResponse(response) as Json[] | null) ?? [],
  );

  // These two lists have only summaries.
  const details = await getAll<Json>(send, [
    ...policies.map(({ ID }) => `acl/policy/${String(ID)}`),
    ...methods.map(({ Name }) => `acl/auth-method/${String(Name)}`),
  ]);
  const lists = [details.slice(0, policies.length), roles, details.slice(policies.length), rules, tokens];

  return aclKinds.flatMap((kind, i) =>
    (lists[i] ?? []).flatMap((fields) => (fields ? [toAclObject(kind, fields)] : [])),
  );
}

function toAclObject(kind: AclKind, fields: Json): AclObject {
  const getLinks = (field: string) => (fields[field] ?? []) as readonly Json[];
  const linkByName = (field: string) =>
    getLinks(field).length === 0 ? {} : { [field]: getLinks(field).map(({ Name }) => ({ Name })) };

  const value = {
    ...omit(fields, "ID", "CreateIndex", "ModifyIndex", "CreateTime", "Hash", "Legacy", "Policies", "Roles"),
    ...linkByName("Policies"),
    ...linkByName("Roles"),
  };
  const names = { token: digestOf(fields.SecretID ?? ""), "binding-rule": digestOf(value) };

  return {
    kind,
    id: String(fields.AccessorID ?? fields.ID ?? fields.Name),
    name: kind === "token" || kind === "binding-rule" ? names[kind] : String(fields.Name),
    description: typeof fields.Description === "string" ? fields.Description : "",
    value,
    isAdmin: getLinks("Policies").some(({ ID }) => ID === globalManagementPolicyId),
  };
}

/** Whether the API can create the object. Consul creates its built-in ones, and only a login creates a login token. */
export function canCreate({ kind, id, value }: AclObject): boolean {
  if (id.startsWith(builtInIdPrefix)) return false;
  if (kind !== "token") return true;

  // Consul rejects a token that has less than a minute left.
  const expiresSoon =
    typeof value.ExpirationTime === "string" && Date.parse(value.ExpirationTime) < Date.now() + 120_000;
  return Boolean(value.SecretID) && !value.AuthMethod && !expiresSoon;
}

/** Returns the changes that turn `current` into `wanted`: revocations first, and then each object after its links. */
export function listAclChanges(current: readonly AclObject[], wanted: readonly AclObject[]): Change[] {
  const available = new Set(wanted.map(aclId));
  const pairs = pairByName(wanted, current, aclId);

  const toChange = ({ name, saved, live }: (typeof pairs)[number]): Change[] => {
    const version = live ? digestOf(live.value) : "";
    const request = toRequest(saved && dropMissingLinks(saved, available), live);
    return request ? [{ kind: "acl", name, action: selectAction(saved, live), version, requests: [request] }] : [];
  };
  const getRank = ({ saved, live }: (typeof pairs)[number]): number =>
    saved ? aclKinds.indexOf(saved.kind) : -1 - aclKinds.indexOf(live?.kind ?? "token");

  return pairs.sort((a, b) => getRank(a) - getRank(b)).flatMap(toChange);
}

function toRequest(wanted: AclObject | undefined, current: AclObject | undefined): Request | undefined {
  if (current === undefined) {
    if (wanted === undefined || !canCreate(wanted)) return undefined;
    return { method: "PUT", path: `acl/${wanted.kind}`, body: JSON.stringify(wanted.value) };
  }

  const path = `acl/${current.kind}/${current.id}`;
  if (wanted === undefined) {
    return current.id.startsWith(builtInIdPrefix) ? undefined : { method: "DELETE", path };
  }

  // A token that Consul created from its configuration has a random accessor ID.
  const [before, after] = [current, wanted].map(({ value }) => canonicalJson(omit(value, "AccessorID")));
  return before === after || after === undefined ? undefined : { method: "PUT", path, body: after };
}

/** Consul rejects a link to a policy or role that does not exist. */
function dropMissingLinks(object: AclObject, available: ReadonlySet<string>): AclObject {
  const filterLinks = (field: string, kind: AclKind) => {
    const links = object.value[field] as readonly Json[] | undefined;
    return links && { [field]: links.filter(({ Name }) => available.has(`${kind} ${String(Name)}`)) };
  };
  return {
    ...object,
    value: { ...object.value, ...filterLinks("Policies", "policy"), ...filterLinks("Roles", "role") },
  };
}
