// Reads ACL objects through the HTTP API, and turns one set of them into another.

import { canonicalJson, digestOf, Json, omit } from "../consul/kinds/model";
import { getAll, parseResponse, Request, Send } from "../consul/api/client";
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
  /** Whether it is a token with embedded rules, which `value` lacks. */
  readonly isLegacy?: boolean;
}

export type LinkTarget = Pick<AclObject, "kind" | "name">;

const linkFields = [
  ["Policies", "policy"],
  ["Roles", "role"],
] as const;

const builtInIdPrefix = "00000000-0000-0000-0000-";
const globalManagementPolicyId = `${builtInIdPrefix}000000000001`;

/** Returns a name that is unique among objects of all kinds. */
export function aclId({ kind, name }: LinkTarget): string {
  return `${kind} ${name}`;
}

/** Names a token or binding rule by its description or else its ID, and any other object by its name. */
export function getAclLabel({ kind, id, name, description }: AclObject): string {
  return kind === "token" || kind === "binding-rule" ? description.replace(/ \[consul-alicloud:.*/, "") || id : name;
}

export function formatAclObject(object: AclObject): string {
  return `${object.kind} ${getAclLabel(object)}`;
}

export function listLinks({ value }: Pick<AclObject, "value">): LinkTarget[] {
  return linkFields.flatMap(([field, kind]) =>
    ((value[field] ?? []) as readonly Json[]).map(({ Name }) => ({ kind, name: String(Name) })),
  );
}

export function withLinks(object: AclObject, targets: readonly LinkTarget[]): AclObject {
  const links = linkFields.map(([field, kind]) => {
    const names = new Set(targets.filter((target) => target.kind === kind).map(({ name }) => name));
    return [field, names.size > 0 ? [...names].sort().map((Name) => ({ Name })) : undefined] as const;
  });
  return { ...object, value: { ...object.value, ...Object.fromEntries(links) } };
}

export function hasSameDefinition(a: AclObject, b: AclObject): boolean {
  // A token that Consul created from its configuration has a random accessor ID. Times are in the server's zone.
  const encode = ({ value }: AclObject) =>
    canonicalJson({ ...omit(value, "AccessorID"), ExpirationTime: Date.parse(String(value.ExpirationTime)) });
  return encode(a) === encode(b);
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
  const value = omit(fields, "ID", "CreateIndex", "ModifyIndex", "CreateTime", "Hash", "Legacy");
  const names = { token: digestOf(fields.SecretID ?? ""), "binding-rule": digestOf(value) };

  const object = {
    kind,
    id: String(fields.AccessorID ?? fields.ID ?? fields.Name),
    name: kind === "token" || kind === "binding-rule" ? names[kind] : String(fields.Name),
    description: typeof fields.Description === "string" ? fields.Description : "",
    value,
    isAdmin: ((fields.Policies ?? []) as readonly Json[]).some(({ ID }) => ID === globalManagementPolicyId),
  };
  return withLinks(object, listLinks(object));
}

/** Whether the API can create the object. Consul creates its built-in ones, and only a login creates a login token. */
export function canCreate({ kind, id, value, isLegacy }: AclObject): boolean {
  if (id.startsWith(builtInIdPrefix) || isLegacy) return false;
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

  // Consul rejects a link to a policy or role that does not exist, and hides one to an object that is deleted.
  const dropMissingLinks = (object: AclObject | undefined) =>
    object &&
    withLinks(
      object,
      listLinks(object).filter((target) => available.has(aclId(target))),
    );

  const toChange = ({ name: id, saved, live }: (typeof pairs)[number]): Change[] => {
    const object = saved ?? live;
    const request = toRequest(dropMissingLinks(saved), dropMissingLinks(live));
    if (object === undefined || request === undefined) return [];

    const version = live ? digestOf(live.value) : "";
    return [
      {
        kind: "acl",
        id,
        name: formatAclObject(object),
        action: selectAction(saved, live),
        version,
        requests: [request],
      },
    ];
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

  if (hasSameDefinition(wanted, current)) return undefined;
  return { method: "PUT", path, body: JSON.stringify(omit(wanted.value, "AccessorID")) };
}
