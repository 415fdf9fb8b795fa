// An earlier release, a lost Kubernetes cluster, `pulumi stack rm --force` or a move to other servers can leave a stack's
// tokens valid in Consul.

import { parseState, State } from "../../../components/pulumi/decrypted-state";
import { deriveStackId, getGrantOwner, parseOwner, StackName } from "../../../lib/consul/acl/applications";
import { AclListEntry, getOwner, getTokenRecordName } from "../../../lib/consul/acl/ownership";
import { parseResponse } from "../../../lib/consul/api/client";
import { inServerShell } from "../../../lib/consul/hints";
import { formatNames } from "../../../lib/util/names";
import { getName, hasKind, StoredResource } from "../../../lib/state/cluster-state";
import { getOwnerRecordName } from "../../../lib/state/resource-names";
import { listAppliedStackIds, listMovedStackIds, listRecordedStackIds } from "../../../lib/tokens/stack-ids";
import { mapConcurrently } from "../../../lib/util/collections";
import { formatDocsPath, formatUpCommand } from "../../../lib/util/hints";
import { getNameOfStack } from "../../../lib/util/stack-reference";
import { parseUrn } from "../../../lib/util/urn";
import type { Deployment } from "../../deployment/deployment";
import { runPulumi } from "../../deployment/pulumi";
import { formatApiCommand } from "./orphaned-instances";

type Servers = Pick<Deployment, "project" | "directory" | "settings" | "outputs" | "consul">;

interface ListedObject extends AclListEntry {
  readonly kind: keyof typeof lists;
  /** Identifies it in the API. */
  readonly id: string;
  /** The application, or other holder, that a stack created it for. */
  readonly subject?: string;
  readonly owner?: Required<StackName>;
}

interface MissingOwner extends Required<StackName> {
  /** The stack exists, but uses other servers. */
  readonly hasMoved?: boolean;
  /** A stack that may be this one under another name, because its state has no ID. */
  readonly possibleOwner?: string | undefined;
}

/** In the order of deletion. Consul deletes an auth method's binding rules and tokens with it. */
const lists = { "auth-method": "auth-methods", token: "tokens", policy: "policies" };

const concurrentExports = 4;

const manual = formatDocsPath("operations/tokens.md#revoke-orphaned-tokens");

/** Never rejects. @returns a to-do for each stack that has ACL objects and cannot be found or has moved */
export async function queryOrphanedAclObjects(servers: Servers): Promise<string[]> {
  // A local cluster has no backend, and no other stack.
  if (servers.directory !== undefined) return [];

  try {
    // Every token has one of these. The list of tokens can be long, because it includes each login.
    const objects = await listObjects(servers, ["auth-method", "policy"]);
    const missing = await findMissingOwners(servers, objects);
    if (missing.length === 0) return [];

    const all = await listObjects(servers, ["auth-method", "token", "policy"]);
    return missing.map((owner) => describeOrphans(owner, all));
  } catch (error) {
    return [`cannot check for ACL tokens whose stack is gone: ${(error as Error).message}`];
  }
}

async function listObjects({ consul }: Servers, kinds: readonly ListedObject["kind"][]): Promise<ListedObject[]> {
  const responses = await consul.send(kinds.map((kind) => ({ method: "GET", path: `acl/${lists[kind]}` })));
  const entries = responses.map((response) => parseResponse(response) as AclListEntry[]);

  return kinds.flatMap((kind, index) =>
    (entries[index] ?? []).map((entry) => {
      const { AccessorID, ID, Name = "", Description = "" } = entry;
      const isOwned = getOwner(kind === "auth-method" ? "method" : kind, entry) !== undefined;
      return { ...entry, kind, id: AccessorID ?? ID ?? Name, ...(isOwned && parseOwner(Description)) };
    }),
  );
}

/**
 * A stack is known by the ID in its state. Another one may have its name by now, and it may have been renamed.
 * @throws if an owner is not found, and a stack cannot be read
 */
async function findMissingOwners(servers: Servers, objects: readonly ListedObject[]): Promise<MissingOwner[]> {
  const missing = new Map<string, MissingOwner>(objects.flatMap(({ owner }) => (owner ? [[owner.id, owner]] : [])));
  let possibleOwner: string | undefined;
  let failure: Error | undefined;

  async function search(reference: string): Promise<void> {
    if (missing.size === 0) return;

    try {
      const state = parseState(await runPulumi("stack", "export", "--stack", reference));
      const moved = listMovedOwners(servers, state);
      const guessed = listComponentsWithoutId(state).flatMap(guessStackIds);
      if (guessed.length > 0) possibleOwner ??= reference;

      for (const id of [...listRecordedStackIds(state), ...listAppliedStackIds(state), ...guessed]) {
        const owner = missing.get(id);
        // The search goes on, because releases up to 0.9.0 could give two stacks the same ID.
        if (owner && moved.includes(id)) missing.set(id, { ...owner, hasMoved: true });
        else missing.delete(id);
      }
    } catch (error) {
      failure ??= error as Error;
    }
  }

  const { likely, others } = await listCandidates(servers, [...missing.values()]);
  for (const reference of likely) await search(reference);
  await mapConcurrently(others, concurrentExports, search);

  if (missing.size > 0 && failure) throw failure;
  return [...missing.values()].map((owner) => ({ ...owner, possibleOwner }));
}

/** Releases up to 0.9.0 kept the ID only in the Job, which a refresh drops if someone has deleted it. */
function listComponentsWithoutId(state: State): StoredResource[] {
  function hasId(component: StoredResource): boolean {
    const records = state.filter((resource) => getName(resource) === getOwnerRecordName(getName(component)));
    const children = state.filter(({ parent }) => parent === component.urn);
    return listRecordedStackIds(records).length > 0 || listAppliedStackIds(children).length > 0;
  }

  return state.filter((resource) => hasKind(resource, "AccessTokens") && !hasId(resource));
}

/** The IDs that those releases derived for applications and for agents, unless the stack has been renamed since. */
function guessStackIds({ urn }: StoredResource): string[] {
  const { project, stack } = parseUrn(urn);
  return [stack, `${stack} (agents)`].map((name) => deriveStackId({ project, stack: name }));
}

function listMovedOwners({ settings, outputs: { caCertificate, serverUrls } }: Servers, state: State): string[] {
  // During a migration, a stack that names the legacy servers is in the same cluster.
  if (settings.migration !== undefined || serverUrls === undefined) return [];
  return listMovedStackIds(state, { caCertificate, serverUrls });
}

/**
 * Every stack that the user can see, because a rename can change the organization and the project too. The likely ones
 * have an owner's name or project.
 */
async function listCandidates(
  servers: Servers,
  owners: readonly StackName[],
): Promise<Record<"likely" | "others", string[]>> {
  if (owners.length === 0) return { likely: [], others: [] };

  const json = await runPulumi("stack", "ls", "--all", "--json");
  const references = (JSON.parse(json) as { name: string }[]).map(({ name }) => name);

  // Pulumi leaves out the current project.
  const getProject = (reference: string): string => /\/(.+)\//.exec(reference)?.[1] ?? servers.project;
  const named = references.filter((reference) => owners.some(({ stack }) => stack === getNameOfStack(reference)));
  const siblings = references.filter((reference) => owners.some(({ project }) => project === getProject(reference)));

  const likely = new Set([...named, ...siblings]);
  return { likely: [...likely], others: references.filter((reference) => !likely.has(reference)) };
}

function describeOrphans(missing: MissingOwner, all: readonly ListedObject[]): string {
  const { id, stack, project, hasMoved, possibleOwner } = missing;
  const objects = all.filter(({ owner }) => owner?.id === id);
  const otherTokens = all.filter(({ kind, owner }) => kind === "token" && owner?.id !== id);
  const logins = otherTokens.filter((token) => objects.some((object) => comesFrom(token, object)));

  const granting = objects.filter(({ Name }) => Name !== getTokenRecordName(getGrantOwner(missing)));
  const subjects = [...new Set(granting.flatMap(({ subject }) => subject ?? []))];
  const counts = Object.entries(lists).map(
    ([kind, plural]) => `${plural}: ${[...granting, ...logins].filter((object) => object.kind === kind).length}`,
  );
  const summary = `for ${formatNames(subjects)} (${counts.join(", ")})`;
  const created = `the ACL objects that ${stack} of the project ${project} created ${summary}`;

  if (possibleOwner !== undefined) {
    return (
      `cannot tell whether a stack owns ${created}, because the state of ${possibleOwner} has no ID. ` +
      `Run \`${formatUpCommand(possibleOwner)}\` to record it`
    );
  }

  const problem = hasMoved
    ? `${stack} of the project ${project} uses other servers, but its ACL objects ${summary} are still valid on these`
    : `no stack that you can see owns ${created}, and they are still valid`;
  const exception = hasMoved
    ? "its applications use these servers, or are about to"
    : "that stack is in another backend, or hidden from you";

  const inUse = objects.filter((object) => otherTokens.some((token) => dependsOn(token, object)));
  const unused = objects.filter((object) => !inUse.includes(object));
  return [problem, ...describeInUse(inUse), ...describeRevocation(unused, exception, inUse.length > 0)].join(". ");
}

function comesFrom(token: ListedObject, { kind, id }: ListedObject): boolean {
  return kind === "auth-method" && token.AuthMethod === id;
}

function dependsOn(token: ListedObject, object: ListedObject): boolean {
  return comesFrom(token, object) || (token.Policies ?? []).some(({ ID }) => ID === object.id);
}

/** Consul does not know whether the pod that has logged in still runs. */
function describeInUse(objects: readonly ListedObject[]): string[] {
  if (objects.length === 0) return [];

  const names = objects.map(({ kind, id, Name }) => `${kind} ${Name ?? id}`);
  return [`Logins or manual tokens that may be in use depend on ${formatNames(names)} (${manual})`];
}

function describeRevocation(objects: readonly ListedObject[], exception: string, isPartial: boolean): string[] {
  if (objects.length === 0) return [];

  // curl sends a request for each item in braces.
  const paths = objects.map(({ kind, id }) => `${kind}/${encodeURIComponent(id)}`);
  const command = formatApiCommand("-fsS -X DELETE", `acl/{${paths.join(",")}}`);
  return [`Unless ${exception} (${manual}), revoke ${isPartial ? "the others" : "them"} ${inServerShell}: ${command}`];
}
