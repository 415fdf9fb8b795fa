// Which ACL objects a stack has created, and may therefore delete. The label in a description names the owner, but proves
// nothing, because `consul acl token clone` and people copy it. So each kind also has a proof that no copy can have.
// host/shared/owned-tokens.sh is `getTokenOwner` for the scripts on the servers.

import { findStackId, getAppPolicyName, getGrantOwner, parseOwner } from "./applications";
import { getAuthMethodName, getLoginPolicyName } from "./logins";
import { deriveAccessorId } from "./objects";

/** An entry in one of Consul's lists of ACL objects. Each kind has only some of these fields. */
export interface AclListEntry {
  readonly ID?: string;
  readonly AccessorID?: string;
  /** Consul lists it for a caller with acl:write. Secret. */
  readonly SecretID?: string;
  readonly Name?: string;
  readonly Description?: string;
  /** Of a binding rule, and of a token from a login. */
  readonly AuthMethod?: string;
  readonly Policies?: readonly AclLink[] | null;
  readonly ModifyIndex?: number;
}

interface AclLink {
  readonly ID?: string;
  readonly Name?: string;
}

/** An entry of `GET acl/tokens`. */
export interface ListedToken extends AclListEntry {
  readonly AccessorID: string;
  readonly SecretID: string;
  readonly Description: string;
  readonly Policies?: readonly AclLink[];
  readonly Roles?: readonly AclLink[];
  readonly TemplatedPolicies?: readonly { readonly TemplateName: string }[];
  readonly ServiceIdentities?: readonly { readonly ServiceName: string }[];
  readonly NodeIdentities?: readonly { readonly NodeName: string }[];
}

export function listPermissions(token: ListedToken): string[] {
  return [
    ...(token.Policies ?? []).map(({ Name }) => `policy ${Name}`),
    ...(token.Roles ?? []).map(({ Name }) => `role ${Name}`),
    ...(token.TemplatedPolicies ?? []).map(({ TemplateName }) => `templated policy ${TemplateName}`),
    ...(token.ServiceIdentities ?? []).map(({ ServiceName }) => `service identity ${ServiceName}`),
    ...(token.NodeIdentities ?? []).map(({ NodeName }) => `node identity ${NodeName}`),
  ];
}

/** The holder, or whatever else a stack has created the object for. */
export function getSubject({ Description = "" }: AclListEntry): string {
  return Description.replace(/,.*/s, "");
}

/** The policy that lists the tokens of the owner with this label (lib/tokens/record.ts). */
export function getTokenRecordName(owner: string): string {
  return `tokens_${findStackId(owner)}`;
}

export type AclKind = "policy" | "token" | "method" | "rule";

/**
 * A stack derives a token's accessor ID from its secret. Consul generates both at random for any other token.
 * @returns the owner label (see `aclOwners`). Undefined for a token that no stack has created, and for a management token
 */
export function getTokenOwner({ AccessorID, SecretID = "", Description = "" }: AclListEntry): string | undefined {
  const label = /\[(consul-alicloud:[^\]]+)\]$/.exec(Description)?.[1];
  return label !== undefined && AccessorID === deriveAccessorId(SecretID) ? label : undefined;
}

/**
 * Like `getTokenOwner`, for every kind of object that a stack creates for applications, logins and add-ons. Policies and
 * auth methods have unique names, so a copy has another one.
 */
export function getOwner(kind: AclKind, entry: AclListEntry): string | undefined {
  if (kind === "token") return getTokenOwner(entry);

  const described = parseOwner(entry.Description ?? "");
  if (described === undefined) return undefined;

  const { subject, owner } = described;
  const label = getGrantOwner(owner);
  const policyNames = [getAppPolicyName(owner, subject), getLoginPolicyName(owner, subject), getTokenRecordName(label)];
  const isOwned = {
    policy: policyNames.includes(entry.Name ?? ""),
    method: entry.Name === getAuthMethodName(owner),
    rule: entry.AuthMethod === getAuthMethodName(owner),
  };
  return isOwned[kind] ? label : undefined;
}
