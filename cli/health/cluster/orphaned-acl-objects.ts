// An earlier release, a lost Kubernetes cluster, `pulumi stack rm --force` or a move to other servers can leave a stack's
// tokens valid in Consul.

import { parseState, State } from "../../../components/pulumi/decrypted-state";
import { parseOwner, StackName } from "../../../lib/consul/acl/applications";
import { parseResponse } from "../../../lib/consul/api/client";
import { inServerShell } from "../../../lib/consul/hints";
import { formatNames } from "../../../lib/util/names";
import { listAppliedStackIds, listMovedStackIds, listRecordedStackIds } from "../../../lib/update/stack-ids";
import { formatDocsPath } from "../../../lib/util/hints";
import { getNameOfStack, getOrganizationOfStack } from "../../../lib/util/stack-reference";
import type { Deployment } from "../../deployment/deployment";
import { formatReference } from "../../deployment/hints";
import { runPulumi } from "../../deployment/pulumi";
import { formatApiCommand } from "./orphaned-instances";

type Servers = Pick<Deployment, "name" | "reference" | "project" | "directory" | "settings" | "outputs" | "consul">;

/** An entry of Consul's lists of auth methods, tokens and policies. */
interface ListEntry {
  readonly ID?: string;
  readonly AccessorID?: string;
  readonly Name?: string;
  readonly Description?: string;
}

interface OwnedObject {
  readonly kind: keyof typeof lists;
  /** Identifies it in the API. */
  readonly id: string;
  /** The application, or other holder, that it was created for. */
  readonly subject: string;
  readonly owner: Required<StackName>;
}

interface MissingOwner extends Required<StackName> {
  /** The stack exists, but uses other servers. */
  readonly hasMoved?: boolean;
}

/** In the order of deletion. Consul deletes an auth method's binding rules and tokens with it. */
const lists = { "auth-method": "auth-methods", token: "tokens", policy: "policies" };

/** Never rejects. @returns a to-do for each stack that has ACL objects and cannot be found or has moved */
export async function queryOrphanedAclObjects(servers: Servers): Promise<string[]> {
  // A local cluster has no backend, and no other stack.
  if (servers.directory !== undefined) return [];

  try {
    // Every token has one of these. The list of tokens can be long, because it includes each login.
    const objects = await listOwnedObjects(servers, ["auth-method", "policy"]);
    const missing = await findMissingOwners(servers, objects);
    if (missing.length === 0) return [];

    const all = await listOwnedObjects(servers, ["auth-method", "token", "policy"]);
    return missing.map((owner) => describeOrphans(owner, all));
  } catch (error) {
    return [`cannot check for ACL tokens whose stack is gone: ${(error as Error).message}`];
  }
}

async function listOwnedObjects({ consul }: Servers, kinds: readonly OwnedObject["kind"][]): Promise<OwnedObject[]> {
  const responses = await consul.send(kinds.map((kind) => ({ method: "GET", path: `acl/${lists[kind]}` })));
  const entries = responses.map((response) => parseResponse(response) as ListEntry[]);

  return kinds.flatMap((kind, index) =>
    (entries[index] ?? []).flatMap(({ AccessorID, ID, Name = "", Description = "" }) => {
      const owned = parseOwner(Description);
      return owned === undefined ? [] : [{ kind, id: AccessorID ?? ID ?? Name, ...owned }];
    }),
  );
}

/**
 * A stack is known by the ID in its state. Another one may have its name by now, and it may have been renamed.
 * @throws if an owner is not found, and a stack cannot be read
 */
async function findMissingOwners(servers: Servers, objects: readonly OwnedObject[]): Promise<MissingOwner[]> {
  const missing = new Map<string, MissingOwner>(objects.map(({ owner }) => [owner.id, owner]));
  let failure: Error | undefined;

  for (const reference of await listCandidates(servers, [...missing.values()])) {
    if (missing.size === 0) break;

    try {
      const state = parseState(await runPulumi("stack", "export", "--stack", reference));
      const moved = listMovedOwners(servers, state);

      for (const id of [...listRecordedStackIds(state), ...listAppliedStackIds(state)]) {
        const owner = missing.get(id);
        // The search goes on, because releases up to 0.9.0 could give two stacks the same ID.
        if (owner && moved.includes(id)) missing.set(id, { ...owner, hasMoved: true });
        else missing.delete(id);
      }
    } catch (error) {
      failure ??= error as Error;
    }
  }

  if (missing.size > 0 && failure) throw failure;
  return [...missing.values()];
}

function listMovedOwners({ settings, outputs: { caCertificate, serverUrls } }: Servers, state: State): string[] {
  // During a migration, a stack that names the legacy servers is in the same cluster.
  if (settings.migration !== undefined || serverUrls === undefined) return [];
  return listMovedStackIds(state, { caCertificate, serverUrls });
}

/** The stacks that have an owner's name in any project, and then the others in the owners' projects. */
async function listCandidates(servers: Servers, owners: readonly StackName[]): Promise<string[]> {
  if (owners.length === 0) return [];

  const organization = getOrganizationOfStack(formatReference(servers));
  const json = await runPulumi(
    "stack",
    "ls",
    "--all",
    "--json",
    ...(organization ? ["--organization", organization] : []),
  );
  const references = (JSON.parse(json) as { name: string }[]).map(({ name }) => name);

  // Pulumi leaves out the current project.
  const getProject = (reference: string): string => /\/(.+)\//.exec(reference)?.[1] ?? servers.project;
  const named = references.filter((reference) => owners.some(({ stack }) => stack === getNameOfStack(reference)));
  const siblings = references.filter((reference) => owners.some(({ project }) => project === getProject(reference)));
  return [...new Set([...named, ...siblings])];
}

function describeOrphans({ id, stack, project, hasMoved }: MissingOwner, all: readonly OwnedObject[]): string {
  const objects = all.filter(({ owner }) => owner.id === id);
  const subjects = [...new Set(objects.map(({ subject }) => subject))];
  const counts = Object.entries(lists).map(
    ([kind, plural]) => `${plural}: ${objects.filter((object) => object.kind === kind).length}`,
  );
  // curl sends a request for each item in braces.
  const paths = objects.map((object) => `${object.kind}/${encodeURIComponent(object.id)}`);

  const summary = `for ${formatNames(subjects)} (${counts.join(", ")})`;
  const problem = hasMoved
    ? `${stack} of the project ${project} uses other servers, but its ACL objects ${summary} are still valid on these. ` +
      "Unless its applications use these servers, or are about to"
    : `no stack that you can see owns the ACL objects that ${stack} of the project ${project} created ${summary}, and ` +
      "they are still valid. Unless that stack is in another backend or organization";

  return (
    `${problem} (${formatDocsPath("operations/tokens.md#revoke-orphaned-tokens")}), revoke them ${inServerShell}: ` +
    formatApiCommand("-fsS -X DELETE", `acl/{${paths.join(",")}}`)
  );
}
