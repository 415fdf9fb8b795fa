// Which tokens may read or write a key or a prefix. Consul makes every decision. Rules are read only for their names,
// which are the only places under a prefix where its decision can change.

import { parseOwner } from "../consul/acl/applications";
import type { AclListEntry, ListedToken } from "../consul/acl/ownership";
import { parsePolicy } from "../consul/acl/rules";
import { getAll, parseResponse, Request, Send } from "../consul/api/client";
import { formatKeyPath } from "../consul/api/key-names";
import { retryTransient } from "../consul/api/retry";
import { chunk } from "../util/collections";

// `status --access --json` prints the exported interfaces, so their field names are part of the public API.

export interface AccessAudit {
  /** Sorted by owner. */
  readonly tokens: readonly TokenAccess[];
  /** The binding rules whose policy or role no token from a login has now. Consul evaluates only tokens. */
  readonly unusedLogins: readonly string[];
  readonly problems: readonly string[];
}

export interface TokenAccess {
  readonly accessorId: string;
  readonly owner: string;
  /** Null unless the token is from a login. */
  readonly authMethod: string | null;
  readonly created: Date;
  readonly expires: Date | null;
  readonly read: Extent;
  readonly write: Extent;
  /** Such a token can give itself any access. */
  readonly createsTokens: boolean;
  /** The key or prefix itself, and then each path under it that the token's rules name. The longest match applies. */
  readonly paths: readonly PathAccess[];
}

type Extent = "yes" | "partly" | "no";

export interface PathAccess extends Path {
  readonly read: boolean;
  readonly write: boolean;
}

interface Path {
  readonly path: string;
  readonly isPrefix: boolean;
}

interface Token extends ListedToken {
  readonly CreateTime: string;
  readonly ExpirationTime?: string;
  /** Whether it has rules of its own, as before Consul 1.4. */
  readonly Legacy?: boolean;
}

interface BindingRule {
  readonly AuthMethod: string;
  readonly BindType: string;
  readonly BindName: string;
}

/** Consul accepts 64 checks in a request. A path takes two, and the permission to create tokens one. */
const pathsPerRequest = 31;

/** Keeps a remote command far below its timeout. */
const tokensPerCall = 250;

/** Stands for the keys under a prefix that no longer rule matches. */
const unnamedSuffix = "\0";

/**
 * @param key a prefix if it ends in a slash, or is empty
 * @throws if ACLs are disabled, or the client may not read the tokens' secrets
 */
export async function auditAccess(send: Send, key: string, progress: (activity: string) => void): Promise<AccessAudit> {
  const read = <T>(paths: readonly string[]) => retryTransient(() => getAll<T>(send, paths));
  const target = { path: key, isPrefix: key === "" || key.endsWith("/") };

  progress("listing the tokens");
  const keysPath = `${formatKeyPath(Buffer.from(key))}?keys&separator=/`;
  const lists = await read(["acl/tokens", "acl/policies", "acl/roles", "acl/binding-rules", keysPath]);
  const [tokens = [], policies = [], roles = [], bindings = [], keys = []] = lists as Partial<
    [Token[], AclListEntry[], AclListEntry[], BindingRule[], string[]]
  >;
  if (tokens.length === 0 || tokens.some(({ SecretID }) => SecretID === "<hidden>")) {
    throw new Error('this stack\'s token may not act for other tokens. It needs `acl = "write"`');
  }

  const problems = findMissingKey(target, keys);
  const sources = target.isPrefix ? [...new Set(tokens.flatMap((token) => listRuleSources(token, roles)))] : [];
  const rules = await read<{ Rules?: string }>(sources);
  const named = new Map(sources.map((source, i) => [source, listPathsUnder(key, source, rules[i]?.Rules, problems)]));

  const results: TokenAccess[] = [];
  for (const [i, batch] of chunk(tokens, tokensPerCall).entries()) {
    progress(`checking token ${i * tokensPerCall + 1} of ${tokens.length}`);
    const questions = batch.map((token) => {
      const paths = [target, ...listRuleSources(token, roles).flatMap((source) => named.get(source) ?? [])];
      return { token, paths: [...new Map(paths.map((path) => [toSegment(path), path])).values()] };
    });
    const answers = await retryTransient(() => authorize(send, questions));
    results.push(...answers.map(({ token, ...access }) => ({ ...describeToken(token, policies), ...access })));
  }

  results.sort((a, b) => a.owner.localeCompare(b.owner, "en") || Number(a.created) - Number(b.created));
  return { tokens: results, unusedLogins: listUnusedLogins(bindings, tokens), problems };
}

/** A misspelled key would otherwise look well protected. */
function findMissingKey({ path, isPrefix }: Path, keys: readonly string[]): string[] {
  const name = JSON.stringify(path);
  if (keys.length === 0) return [`no key is or starts with ${name}. This is the access that it would have`];
  if (isPrefix || keys.includes(path)) return [];
  return [`there is no key ${name}, only longer ones such as ${JSON.stringify(keys[0])}. End a prefix with a slash`];
}

/** The API paths that have a token's rules. Identities and templated policies name no key. */
function listRuleSources(
  { AccessorID, Policies = [], Roles = [], Legacy }: Token,
  roles: readonly AclListEntry[],
): string[] {
  const ofRoles = Roles.flatMap((link) => roles.find(({ ID }) => ID === link.ID)?.Policies ?? []);
  return [
    ...[...Policies, ...ofRoles].map(({ ID }) => `acl/policy/${ID}`),
    ...(Legacy ? [`acl/token/${AccessorID}`] : []),
  ];
}

function listPathsUnder(prefix: string, source: string, rules: string | undefined, problems: string[]): Path[] {
  try {
    return parsePolicy(rules ?? "")
      .filter(({ resource, name }) => /^key(_prefix)?$/.test(resource) && name?.startsWith(prefix))
      .map(({ resource, name = "" }) => ({
        path: name,
        isPrefix: resource === "key_prefix" || source.startsWith("acl/token/"),
      }));
  } catch (error) {
    problems.push(`the tokens with ${source} may have other access to some of these keys: ${(error as Error).message}`);
    return [];
  }
}

function toSegment({ path, isPrefix }: Path): string {
  return isPrefix ? path + unnamedSuffix : path;
}

/** Omits the tokens that have expired or were revoked since they were listed. */
async function authorize(send: Send, questions: readonly { token: Token; paths: readonly Path[] }[]) {
  const requests = questions.flatMap(({ token, paths }) =>
    chunk(paths, pathsPerRequest).map((some) => buildAuthorization(token, some)),
  );
  const responses = Map.groupBy(await send(requests), ({ request }) => request.token);

  return questions.flatMap(({ token, paths }) => {
    const own = responses.get(token.SecretID) ?? [];
    if (own.some(({ status, text }) => status === 403 && text.includes("ACL not found"))) return [];

    const decisions = own.map((response) =>
      (parseResponse(response) as { Allow: boolean }[]).map(({ Allow }) => Allow),
    );
    const allowed = decisions.flatMap((some) => some.slice(1));
    const checked = paths.map((path, i) => ({
      ...path,
      read: allowed[2 * i] === true,
      write: allowed[2 * i + 1] === true,
    }));
    const extents = { read: toExtent(checked, "read"), write: toExtent(checked, "write") };
    return { token, ...extents, createsTokens: decisions[0]?.[0] === true, paths: checked };
  });
}

function buildAuthorization({ SecretID }: Token, paths: readonly Path[]): Request {
  const checks = paths.flatMap((path) =>
    ["read", "write"].map((Access) => ({ Resource: "key", Access, Segment: toSegment(path) })),
  );
  const body = JSON.stringify([{ Resource: "acl", Access: "write" }, ...checks]);
  return { method: "POST", path: "internal/acl/authorize", body, token: SecretID };
}

function toExtent(paths: readonly PathAccess[], access: "read" | "write"): Extent {
  if (paths.every((path) => path[access])) return "yes";
  return paths.some((path) => path[access]) ? "partly" : "no";
}

function describeToken(token: Token, policies: readonly AclListEntry[]) {
  const { AccessorID, AuthMethod, Description, CreateTime, ExpirationTime } = token;
  return {
    accessorId: AccessorID,
    owner: AuthMethod ? describeLogin(token, policies) : formatOwner(Description) || "(no description)",
    authMethod: AuthMethod ?? null,
    created: new Date(CreateTime),
    expires: ExpirationTime === undefined ? null : new Date(ExpirationTime),
  };
}

/** Consul does not record who has logged in, and the client chooses the description. What it was granted shows who. */
function describeLogin(
  { AuthMethod, Policies = [], Roles = [], ServiceIdentities = [] }: Token,
  policies: readonly AclListEntry[],
): string {
  const grants = [
    ...Policies.map((link) => {
      const { Description = "" } = policies.find(({ ID }) => ID === link.ID) ?? {};
      return parseOwner(Description) ? formatOwner(Description) : `policy ${link.Name}`;
    }),
    ...Roles.map(({ Name }) => `role ${Name}`),
    ...ServiceIdentities.map(({ ServiceName }) => `service ${ServiceName}`),
  ];
  return `login through ${AuthMethod}: ${grants.join("; ")}`;
}

function formatOwner(description: string): string {
  return description.replace(/ \[consul-alicloud:[\w:]+\]$/, "");
}

/** Service and node identities give no access to keys. */
function listUnusedLogins(bindings: readonly BindingRule[], tokens: readonly Token[]): string[] {
  const inUse = new Set(
    tokens.flatMap(({ AuthMethod, Policies = [], Roles = [] }) => [
      ...Policies.map(({ Name }) => `${AuthMethod} policy ${Name}`),
      ...Roles.map(({ Name }) => `${AuthMethod} role ${Name}`),
    ]),
  );
  return bindings
    .filter(({ BindType }) => BindType !== "service" && BindType !== "node")
    .filter(({ AuthMethod, BindType, BindName }) => !inUse.has(`${AuthMethod} ${BindType} ${BindName}`))
    .map(({ AuthMethod, BindType, BindName }) => `${BindType} ${BindName} through ${AuthMethod}`);
}
