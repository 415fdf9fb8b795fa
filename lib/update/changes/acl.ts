import { AclObject, aclOwners } from "../../consul/acl/objects";
import { ConsulError, Send } from "../../consul/api/client";
import { applyAclObjects } from "../../consul/commands";
import { retry } from "../../util/poll";
import type { GrantsPlan } from "../../tokens/plan";
import { inspectGrants, SyncArgs, syncGrants } from "../../tokens/sync";
import { NonRetryableError, runOnAnyHost } from "../../transport/transport";
import { warnOfAclDrift } from "../acl-drift";
import { listUsableHosts } from "../hosts";
import { defaultPollIntervalMs, ServersUpdate, Update } from "../update";
import { recordManagementTokens } from "./orphaned-tokens";

/** Long enough for the pod of a Job to start, or for an election. */
const checkMinutes = 0.5;

/** Applies the policies and tokens of the servers and agents, and retries until that succeeds. */
export async function applyServerAcl(update: ServersUpdate, objects: readonly AclObject[]): Promise<void> {
  await warnOfAclDrift(update);
  await update.gate.waitUntilUnblocked("cannot apply the ACL policies and tokens", undefined, async () => {
    await runOnAnyHost(update.transport, await listUsableHosts(update), applyAclObjects(aclOwners.servers, objects));
    return { reasons: [] };
  });

  // The update may still fail on the agents, and the stack be destroyed after that.
  await recordManagementTokens(update);
}

export async function syncGrantsWithRetry(update: Update, name: string, args: SyncArgs): Promise<void> {
  // Each attempt may find the same.
  const warnings = new Set<string>();
  const onWarnings = (messages: readonly string[]): void => messages.forEach((message) => warnings.add(message));
  const onPlan = (plan: GrantsPlan): void => {
    args.onPlan?.(plan);
    onWarnings(describeDeletedTokens(plan, args));
  };

  try {
    const options = { ...args, onPlan, onWarnings };
    await retryThroughRoute(update, name, args, (send) => syncGrants(send, args.owner, args.objects, options));
  } catch (error) {
    if (!hasAclsDisabled(error)) {
      throw new Error(`${name}: failed to apply ACL policies and tokens: ${(error as Error).message}`, {
        cause: error,
      });
    }
    update.log.warn(`${name}: Consul has ACLs disabled, so no token was created`);
  } finally {
    for (const warning of warnings) update.log.warn(warning);
  }
}

/** A failure is only a warning, because this update may be the one that repairs the cluster. */
export async function hasGrantsDrifted(update: Update, name: string, args: SyncArgs): Promise<boolean> {
  const options = { route: args.route, waitMinutes: Math.min(args.waitMinutes, checkMinutes) };
  try {
    const plan = await retryThroughRoute(update, name, options, (send) => inspectGrants(send, args));
    args.onPlan?.(plan);
    if (!plan.differs) for (const warning of describeDeletedTokens(plan, args)) update.log.warn(warning);
    return plan.differs;
  } catch (error) {
    if (hasAclsDisabled(error)) return false;

    // Instances that the update has created again take minutes to boot.
    if (args.waitForServers) {
      await args.waitForServers();
      return hasGrantsDrifted(update, name, { ...args, waitForServers: undefined });
    }

    update.log.warn(`${name}: cannot check that Consul still has the stack's tokens: ${(error as Error).message}`);
    return false;
  }
}

export async function restoreGrants(update: Update, name: string, args: SyncArgs): Promise<void> {
  await syncGrantsWithRetry(update, name, args);
  update.log.info(`${name}: Consul's tokens or policies differed from the stack's, so they were applied again`);
}

function describeDeletedTokens({ deleted }: GrantsPlan, { formatRotation }: SyncArgs): string[] {
  return deleted.map(
    (holder) =>
      `someone has deleted the token of ${holder}, so Consul denies its requests. The token may have leaked, and ` +
      `is not created again. To issue a new one, ${formatRotation(holder)}`,
  );
}

async function retryThroughRoute<T>(
  { log }: Update,
  name: string,
  { route, waitMinutes }: Pick<SyncArgs, "route" | "waitMinutes">,
  work: (send: Send) => Promise<T>,
): Promise<T> {
  let attempt = 0;

  try {
    return await retry(async () => work(await route.connect(attempt++)), {
      timeoutMs: waitMinutes * 60_000,
      intervalMs: defaultPollIntervalMs,
      shouldRetry: (error) => !(error instanceof NonRetryableError) && !hasAclsDisabled(error),
      onWait: (reason) => log.progress(`${name}: retrying: ${reason}`),
    });
  } finally {
    await route.close?.();
  }
}

/** As a legacy cluster may have at the start of a migration (docs/operations/migration.md). */
function hasAclsDisabled(error: unknown): boolean {
  return error instanceof ConsulError && error.response.text.includes("ACL support disabled");
}
