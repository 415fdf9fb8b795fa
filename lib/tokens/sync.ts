import type { AclObject } from "../consul/acl/objects";
import type { AclListEntry } from "../consul/acl/ownership";
import { ConsulError, getAll, isSuccess, parseResponse, Request, Response, Send } from "../consul/api/client";
import type { ConsulRoute } from "../transport/consul-client";
import { NonRetryableError } from "../transport/transport";
import { Pending, poll } from "../util/poll";
import { describeAddedRules, Policy } from "./drift";
import { AclLists, GrantsPlan, planGrants, PlanOptions } from "./plan";

export interface SyncArgs extends SyncOptions {
  readonly route: ConsulRoute;
  /** How long to retry if the servers do not respond. */
  readonly waitMinutes: number;
  /** The owner label in the descriptions of the objects. */
  readonly owner: string;
  readonly objects: readonly AclObject[];
  /** Says how to replace a holder's token, as in "run `…`". */
  readonly formatRotation: (holder: string) => string;
  /** Resolves when the update has brought up the servers. */
  readonly waitForServers?: (() => Promise<unknown>) | undefined;
}

interface SyncOptions extends PlanOptions {
  /** Called before each attempt changes anything. */
  readonly onPlan?: (plan: GrantsPlan) => void;
  readonly onWarnings?: (messages: readonly string[]) => void;
}

/** Errors that mean the request itself is invalid. Same as in acl.sh (docs/contributing/assumptions/consul.md, "ACLs and tokens"). */
const invalidRequestPattern = /: (\d+ )?(Failed to parse ACL rules|Invalid )|: 400 /;
const maxListedFailures = 10;

const rateLimitPauseMs = 1_000;
/** After this many rounds in which a rate limit has let nothing through, another node may do better. */
const maxFruitlessRounds = 10;

/**
 * Creates or updates an owner's ACL objects, except for tokens that someone has deleted, and deletes all others that carry
 * the owner's label. A rejected request does not stop the remaining ones.
 * @throws an error that lists the failed requests; a NonRetryableError if Consul rejected one as invalid
 */
export async function syncGrants(
  sendOnce: Send,
  owner: string,
  objects: readonly AclObject[],
  options: SyncOptions = {},
): Promise<void> {
  const send = waitOutRateLimit(sendOnce);
  const plan = planGrants(await listAclObjects(send), owner, objects, options);
  options.onPlan?.(plan);

  const editedPaths = plan.editedPolicies.map(({ ID }) => `acl/policy/${ID}`);
  for (const policy of await getAll<Policy>(send, editedPaths)) {
    const declared = objects.find(({ file }) => file === `policy.${policy?.Name}.json`);
    const lines = declared ? ((JSON.parse(declared.content) as Policy).Rules ?? "").split("\n") : [];
    if (policy) options.onWarnings?.(describeAddedRules(policy, (line) => lines.includes(line)));
  }

  const { record } = plan;
  const isPrepared = record === undefined || record.current?.Description === record.before.Description;
  const recordId = isPrepared ? record?.current?.ID : await writePolicy(send, record.current?.ID, record.before);

  const responses = await revokeLogins(send, plan);
  // A policy stays until its logins are revoked, because the next attempt finds them through it.
  const loginPolicies = responses.every(isSuccess) ? plan.loginPolicyIds : [];
  const deletions = loginPolicies.map((id): Request => ({ method: "DELETE", path: `acl/policy/${id}` }));
  responses.push(...(await send([...deletions, ...plan.changes])));

  const messages = responses
    .filter((response) => !isSuccess(response))
    .map((failure) => new ConsulError(failure).message);
  if (messages.length === 0) {
    if (record) await writePolicy(send, recordId, record.after);
    return;
  }

  // An object "already" exists if a request was repeated after its response was lost.
  const isInvalid = messages.some((message) => invalidRequestPattern.test(message) && !message.includes("already"));
  throw isInvalid ? new NonRetryableError(formatFailures(messages)) : new Error(formatFailures(messages));
}

/** Changes nothing. */
export async function inspectGrants(send: Send, args: SyncArgs): Promise<GrantsPlan> {
  return planGrants(await listAclObjects(waitOutRateLimit(send)), args.owner, args.objects, args);
}

/** @returns its ID */
async function writePolicy(send: Send, id: string | undefined, policy: AclListEntry): Promise<string | undefined> {
  const path = id === undefined ? "acl/policy" : `acl/policy/${id}`;
  const responses = await send([{ method: "PUT", path, body: JSON.stringify(policy) }]);
  return responses.map((response) => (parseResponse(response) as AclListEntry).ID)[0];
}

/** Repeats only the requests that a rate limit has rejected. Repeating all would never get beyond the limit's burst. */
function waitOutRateLimit(send: Send): Send {
  return (requests) => {
    const responses = new Map<Request, Response>();
    let remaining = requests;
    let fruitlessRounds = 0;

    async function sendRemaining(): Promise<Response[] | Pending> {
      const round = await send(remaining);
      for (const response of round) responses.set(response.request, response);

      const limited = round.filter(({ status }) => status === 429);
      fruitlessRounds = limited.length < remaining.length ? 0 : fruitlessRounds + 1;
      remaining = limited.map(({ request }) => request);

      const isDone = remaining.length === 0 || fruitlessRounds === maxFruitlessRounds;
      return isDone ? [...responses.values()] : new Pending("Consul's rate limit is exceeded");
    }

    return poll(sendRemaining, { timeoutMs: Infinity, intervalMs: rateLimitPauseMs });
  };
}

function formatFailures(messages: readonly string[]): string {
  const omitted = messages.length - maxListedFailures;
  return messages.slice(0, maxListedFailures).join("; ") + (omitted > 0 ? `; and ${omitted} more` : "");
}

async function listAclObjects(send: Send): Promise<AclLists> {
  const paths = ["acl/tokens", "acl/policies", "acl/auth-methods", "acl/binding-rules"];
  const responses = await send(paths.map((path) => ({ method: "GET", path })));

  const [tokens = [], policies = [], methods = [], rules = []] = responses.map(parseList);
  return { tokens, policies, methods, rules };
}

function parseList(response: Response): AclListEntry[] {
  return (parseResponse(response) as AclListEntry[] | null) ?? [];
}

/** A login keeps its permissions when its binding rule is deleted. The rules go first, so that no new login gets them. */
async function revokeLogins(send: Send, { loginDeletions, loginPolicyIds }: GrantsPlan): Promise<Response[]> {
  const lookups = loginPolicyIds.map((id): Request => ({ method: "GET", path: `acl/tokens?policy=${id}` }));
  const responses = await send([...loginDeletions, ...lookups]);

  const tokens = responses.slice(loginDeletions.length).filter(isSuccess).flatMap(parseList);
  const logins = new Set(tokens.filter(({ AuthMethod }) => AuthMethod).map(({ AccessorID }) => AccessorID));
  const revocations = [...logins].map((id): Request => ({ method: "DELETE", path: `acl/token/${id}` }));
  return [...responses, ...(await send(revocations))];
}
