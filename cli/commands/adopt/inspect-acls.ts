import { z } from "zod";
import { mapConcurrently } from "../../../lib/util/collections";
import { parsePolicy } from "../../../lib/consul/acl/rules";
import { AccessCheck, ApiReader, nullableList, tokenHint } from "./api-reader";
import { Cluster, topics } from "./cluster";
import { ApiEndpoint, sendRequest } from "../../http-api/http-client";

type AclReport = Pick<Cluster, "open" | "withoutToken" | "anonymousDiscovery" | "policies">;

/** The services that ACL rules name. A rule for all services belongs to an agent or operator, and does not count. */
interface Grants {
  readonly names: readonly string[];
  readonly prefixes: readonly string[];
}

export const anonymousAccessorId = "00000000-0000-0000-0000-000000000002";
const concurrency = 8;

const links = nullableList(z.object({ ID: z.string() }));
const holderSchema = z.object({
  Policies: links,
  ServiceIdentities: nullableList(z.object({ ServiceName: z.string() })),
  TemplatedPolicies: nullableList(
    z.object({ TemplateName: z.string(), TemplateVariables: z.object({ Name: z.string() }).nullish().catch(null) }),
  ),
});
const tokensSchema = nullableList(holderSchema.extend({ AccessorID: z.string(), Roles: links }));
const rolesSchema = nullableList(holderSchema.extend({ ID: z.string() }));
const policiesSchema = nullableList(z.object({ Name: z.string() }));
const policySchema = z.object({ Name: z.string(), Rules: z.string() });

/** Whether ACLs are enabled, which Consul reveals without a token. Undefined if the response is inconclusive. */
export async function detectAcls(endpoint: ApiEndpoint): Promise<boolean | undefined> {
  const response = await sendRequest(endpoint, "acl/token/self").catch(() => undefined);
  if (response?.status === 401 && /ACL support disabled/i.test(response.text)) return false;
  if (response?.status === 200 || response?.status === 403) return true;
  return undefined;
}

export async function inspectAcls(
  api: ApiReader,
  acls: Cluster["acls"],
  services: readonly string[],
): Promise<AclReport> {
  if (acls === false) return { open: services, withoutToken: services, anonymousDiscovery: true, policies: [] };
  if (acls === undefined) api.addGap("ACLs", "Consul did not report whether they are enabled");

  await reportHiddenResults(api);

  const writes = services.map((name): AccessCheck => ({ Resource: "service", Segment: name, Access: "write" }));
  const decisions = await api.authorize("", writes);
  const open = decisions && services.filter((_, index) => decisions[index]);
  if (open === undefined) api.addGap(topics.open, "Consul's ACL authorization endpoint is unavailable");

  // The anonymous token is named, because a request without a token would get the queried node's default token.
  const discovery = await api.authorize("anonymous", [readAll("node"), readAll("service")]);
  const policies = acls === true ? await api.read("ACL policies", "acl/policies", policiesSchema) : [];

  return {
    open,
    withoutToken: open && (await findServicesWithoutToken(api, open)),
    anonymousDiscovery: discovery?.every(Boolean),
    policies: (policies ?? []).map(({ Name }) => Name),
  };
}

function readAll(resource: string): AccessCheck {
  return { Resource: resource, Segment: "", Access: "read" };
}

/** Consul silently omits what a token may not read. It reports that only for some endpoints, versions and tokens. */
async function reportHiddenResults(api: ApiReader): Promise<void> {
  const requirements = [
    { resource: "node", topic: topics.registrations },
    { resource: "service", topic: topics.registrations },
    { resource: "session", topic: topics.sessions },
    { resource: "key", topic: topics.locks },
    { resource: "key", topic: topics.keys },
  ];
  const checks = requirements.map(({ resource }) => readAll(resource));
  const decisions = await api.authorize(api.endpoint.token, checks);

  for (const [index, { resource, topic }] of requirements.entries()) {
    if (!decisions?.[index]) api.addGap(topic, `may be incomplete without ${resource}:read on all names: ${tokenHint}`);
  }
}

/**
 * Finds the services that no token is meant for. This reads the rules, because under `default_policy = "allow"` Consul
 * authorizes every token for every service.
 */
async function findServicesWithoutToken(api: ApiReader, open: readonly string[]): Promise<string[] | undefined> {
  if (open.length === 0) return [];

  const allTokens = await api.read(topics.tokens, "acl/tokens", tokensSchema);
  const allRoles = allTokens && (await api.read(topics.tokens, "acl/roles", rolesSchema));
  if (!allTokens || !allRoles) return undefined;

  const tokens = allTokens.filter(({ AccessorID }) => AccessorID !== anonymousAccessorId);
  const roleIds = new Set(tokens.flatMap(({ Roles }) => Roles.map(({ ID }) => ID)));
  const holders = [...tokens, ...allRoles.filter(({ ID }) => roleIds.has(ID))];
  const policyIds = new Set(holders.flatMap(({ Policies }) => Policies.map(({ ID }) => ID)));

  const grants = await mapConcurrently([...policyIds], concurrency, (id) => readGrants(api, id));
  const names = new Set([...holders.flatMap(listIdentities), ...grants.flatMap(({ names }) => names)]);
  const prefixes = grants.flatMap(({ prefixes }) => prefixes);

  return open.filter((service) => !names.has(service) && !prefixes.some((prefix) => service.startsWith(prefix)));
}

function listIdentities({ ServiceIdentities, TemplatedPolicies }: z.output<typeof holderSchema>): string[] {
  const templates = TemplatedPolicies.filter(({ TemplateName }) => TemplateName === "builtin/service");
  return [
    ...ServiceIdentities.map(({ ServiceName }) => ServiceName),
    ...templates.flatMap(({ TemplateVariables }) => TemplateVariables?.Name ?? []),
  ];
}

/** A policy that cannot be read grants nothing, so that its services are listed rather than overlooked. */
async function readGrants(api: ApiReader, policyId: string): Promise<Grants> {
  const policy = await api.read(topics.tokens, `acl/policy/${encodeURIComponent(policyId)}`, policySchema);
  try {
    return parseServiceGrants(policy?.Rules ?? "");
  } catch {
    api.addGap(topics.tokens, `cannot parse the rules of policy ${policy?.Name ?? policyId}`);
    return { names: [], prefixes: [] };
  }
}

/** @param rules in HCL or JSON */
export function parseServiceGrants(rules: string): Grants {
  const listWritable = (kind: string): string[] =>
    parsePolicy(rules)
      .filter(({ resource, fields }) => resource === kind && fields.policy === "write")
      .flatMap(({ name = "" }) => (name === "" ? [] : [name]));
  return { names: listWritable("service"), prefixes: listWritable("service_prefix") };
}
