import { AclObject, aclOwners } from "../../consul/acl/objects";
import { ConsulError, isSuccess, parseResponse, Request, Send } from "../../consul/api/client";
import { applyAclObjects } from "../../consul/commands";
import { retry } from "../../util/poll";
import { NonRetryableError, runOnAnyHost } from "../../transport/transport";
import { listUsableHosts } from "../hosts";
import { defaultPollIntervalMs, ServersUpdate, Update } from "../update";
import { recordManagementTokens } from "./orphaned-tokens";

export interface GrantsArgs {
  /** The owner label in the descriptions of these policies and tokens. */
  readonly owner: string;
  /** Creates a client for the servers' HTTP API. */
  readonly createClient: () => Promise<Send>;
  /** How long to retry if the servers do not respond. New servers take minutes to start. */
  readonly waitMinutes: number;
}

/** An entry in the response of GET /v1/acl/tokens, /v1/acl/policies or /v1/acl/auth-methods. */
interface AclListEntry {
  readonly ID: string;
  readonly AccessorID: string;
  readonly Name: string;
  readonly Description?: string;
}

interface ExistingAclObject {
  /** Its path in the HTTP API. */
  readonly path: string;
  readonly description: string;
}

/** Errors that mean the request itself is invalid. Same as in acl.sh (docs/contributing/assumptions/consul.md, "ACLs and tokens"). */
const invalidRequestPattern = /: (\d+ )?(Failed to parse ACL rules|Invalid )|: 400 /;

/** Applies the policies and tokens of the servers and agents, and retries until that succeeds. */
export async function applyServerAcl(update: ServersUpdate, objects: readonly AclObject[]): Promise<void> {
  await update.gate.waitUntilUnblocked("cannot apply the ACL policies and tokens", undefined, async () => {
    await runOnAnyHost(update.transport, await listUsableHosts(update), applyAclObjects(aclOwners.servers, objects));
    return { reasons: [] };
  });

  // The update may still fail on the agents, and the stack be destroyed after that.
  await recordManagementTokens(update);
}

export async function syncGrantsWithRetry(
  { log }: Update,
  name: string,
  args: GrantsArgs,
  objects: readonly AclObject[],
): Promise<void> {
  try {
    await retry(async () => syncGrants(await args.createClient(), args.owner, objects), {
      timeoutMs: args.waitMinutes * 60_000,
      intervalMs: defaultPollIntervalMs,
      shouldRetry: (error) => !(error instanceof NonRetryableError),
      onWait: (reason) => log.progress(`${name}: retrying: ${reason}`),
    });
  } catch (error) {
    throw new Error(`${name}: failed to apply ACL policies and tokens: ${(error as Error).message}`, { cause: error });
  }
}

/**
 * Creates or updates an owner's policies and tokens, and deletes all others that carry the owner's label. This is the
 * equivalent of acl.sh, which needs direct access to the servers. A rejected request does not stop the remaining ones.
 * @throws an error that lists the failed requests; a NonRetryableError if Consul rejected one as invalid
 */
export async function syncGrants(send: Send, owner: string, objects: readonly AclObject[]): Promise<void> {
  const existing = await listAclObjects(send);
  const desiredFiles = new Set(objects.map(({ file }) => file));

  const requests: Request[] = [];
  for (const [file, { path, description }] of existing) {
    const isOrphaned = description.endsWith(`[${owner}]`) && !desiredFiles.has(file);
    if (isOrphaned) requests.push({ method: "DELETE", path });
  }
  for (const { file, content } of objects) {
    const kind = file.replace(/\..*/, "");
    const path = existing.get(file)?.path ?? `acl/${kind}`;
    requests.push({ method: "PUT", path, body: JSON.stringify(JSON.parse(content)) });
  }

  const responses = await send(requests);
  const failures = responses.filter((response) => !isSuccess(response));
  if (failures.length === 0) return;

  const messages = failures.map((response) => new ConsulError(response).message);
  if (messages.some((message) => invalidRequestPattern.test(message))) throw new NonRetryableError(messages.join("; "));
  throw new Error(messages.join("; "));
}

/** Lists all tokens and policies, and the auth methods that a stack had with its cluster, keyed like `AclObject.file`. */
async function listAclObjects(send: Send): Promise<Map<string, ExistingAclObject>> {
  const responses = await send([
    { method: "GET", path: "acl/tokens" },
    { method: "GET", path: "acl/policies" },
    { method: "GET", path: "acl/auth-methods" },
  ]);
  const [tokens = [], policies = [], methods = []] = responses.map(
    (response) => parseResponse(response) as AclListEntry[],
  );

  const objects = new Map<string, ExistingAclObject>();
  for (const { AccessorID, Description = "" } of tokens) {
    objects.set(`token.${AccessorID}.json`, { path: `acl/token/${AccessorID}`, description: Description });
  }
  for (const { ID, Name, Description = "" } of policies) {
    objects.set(`policy.${Name}.json`, { path: `acl/policy/${ID}`, description: Description });
  }
  for (const { Name, Description = "" } of methods) {
    objects.set(`method.${Name}.json`, { path: `acl/auth-method/${Name}`, description: Description });
  }
  return objects;
}
