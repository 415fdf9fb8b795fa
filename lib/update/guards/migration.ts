import { Command } from "../../consul/commands";
import { onlyAddsKeys } from "../../consul/config/gossip";
import { formatNodes, listNodes, NodeInventory, parseNodeInventory } from "../../consul/migration/legacy-nodes";
import { formatNames } from "../../util/names";
import { MigrationStep, planMigrationStep } from "../../consul/migration/steps";
import { auditTokens, describeTokenUncertainty, parseTokenAudit, TokenAudit } from "../../consul/acl/token-audit";
import { getAllowedNetworks, getRolloutTarget, RolloutTarget } from "../../consul/versions/upgrade";
import { formatMissingTokenWarning } from "../../consul/acl/without-token";
import { formatDocsPath } from "../../util/hints";
import { Pending, poll } from "../../util/poll";
import { cidrContains } from "../../util/ip";
import type { ServersUpdate } from "../update";

export interface MigrationGuardArgs extends Pick<ServersUpdate, "log" | "settings" | "pollIntervalMs"> {
  readonly serverNames: readonly string[];
  /** Runs a command on any healthy server. */
  readonly run: (command: Command) => Promise<string>;
}

interface GuardedStep extends MigrationStep {
  readonly replacesGossipKey: boolean;
}

/** How often to recheck a node that blocks a step. A replaced agent takes a few seconds to update the catalog. */
const blockerRetries = 5;

/** How long to wait for a leader election, or for the leader's next reconciliation, which runs every 60 s. */
const transientWaitMs = 90_000;

const goneNodeHint = "If a node is gone for good, run `consul force-leave -prune NAME`";

/**
 * Checks the live cluster before a step of a migration. Does nothing if the update is not such a step.
 * @param deployed the target that the last update stored
 * @throws if the step would cut off a node or a service, or if that cannot be ruled out
 */
export async function checkMigrationStep(args: MigrationGuardArgs, deployed: Partial<RolloutTarget>): Promise<void> {
  const step = planStep(args, deployed);
  if (!Object.values(step).includes(true)) return;

  const nodeBlockers = await pollNodeBlockers(args, step);
  const checksTokens = step.endsMigration && args.settings.gate.ignoreMissingTokens !== true;
  const blockers = [...nodeBlockers, ...(checksTokens ? await findTokenBlockers(args) : [])];
  if (blockers.length === 0) return;

  const lines = [
    "cannot take this step of the migration:",
    ...blockers.map((blocker) => `  ${blocker}`),
    `Fix this and run \`pulumi up\` again, or revert the settings (${formatDocsPath("operations/migration.md#rejected-steps")}).`,
  ];
  throw new Error(lines.join("\n"));
}

/** Warns about what would block the remaining steps. Never throws. */
export async function warnAboutRemainingSteps(args: MigrationGuardArgs): Promise<void> {
  const [audit, inventory] = await Promise.all([runTokenAudit(args), queryNodes(args).catch(() => undefined)]);

  const warnings = describeMissingTokens(audit);
  if (inventory) warnings.push(...describeOrphans(inventory), ...describeScriptChecks(inventory));
  for (const warning of warnings) args.log.warn(warning);
}

function planStep({ settings }: MigrationGuardArgs, deployed: Partial<RolloutTarget>): GuardedStep {
  const target = getRolloutTarget(settings);
  const step = planMigrationStep(
    deployed["consul-migration"],
    target["consul-migration"],
    getAllowedNetworks(settings),
  );

  const gossip = target["consul-gossip"];
  const onlyAddsGossipKeys = onlyAddsKeys(deployed["consul-gossip"] ?? gossip, gossip);
  return { ...step, replacesGossipKey: settings.migration !== undefined && !onlyAddsGossipKeys };
}

async function queryNodes({ run, serverNames }: MigrationGuardArgs): Promise<NodeInventory> {
  return parseNodeInventory(await run(listNodes), serverNames);
}

function pollNodeBlockers(args: MigrationGuardArgs, step: GuardedStep): Promise<string[]> {
  const deadline = Date.now() + transientWaitMs;
  let attempts = 0;

  const check = async (): Promise<string[] | Pending> => {
    attempts++;
    const inventory = await queryNodes(args).catch((error: unknown) => error as Error);
    const { lasting, transient } =
      inventory instanceof Error
        ? describeQueryFailure(inventory)
        : { lasting: findNodeBlockers(args, step, inventory), transient: findLeavingNodes(step, inventory) };

    const blockers = [...lasting, ...transient];
    const timedOut = lasting.length > 0 ? attempts > blockerRetries : Date.now() >= deadline;
    return blockers.length === 0 || timedOut ? blockers : new Pending(blockers.join("; "));
  };
  return poll(check, {
    timeoutMs: Infinity,
    intervalMs: args.pollIntervalMs,
    onWait: (reason) => args.log.progress(`migration: waiting: ${reason}`),
  });
}

function describeQueryFailure({ message }: Error): Record<"lasting" | "transient", string[]> {
  const problem = "cannot list the nodes that this step might cut off";
  if (!message.includes("ACL not found")) return { lasting: [], transient: [`${problem}: ${message.trim()}`] };

  const cause = "the cluster rejects this stack's management token until a new server has been the leader";
  return { lasting: [`${problem}: ${cause}`], transient: [] };
}

function restartsServers(step: GuardedStep): boolean {
  return step.switchesTrust || step.endsMigration;
}

/**
 * An agent keeps syncing while it leaves, and can register its node again without a serfHealth check. The leader
 * repairs that only while it remembers the member, and a restarted server does not (docs/contributing/assumptions/consul.md).
 */
function findLeavingNodes(step: GuardedStep, { leaving }: NodeInventory): string[] {
  if (!restartsServers(step) || leaving.length === 0) return [];
  return [`these nodes have left, but the leader has not removed them from the catalog yet: ${formatNodes(leaving)}`];
}

function findNodeBlockers({ settings }: MigrationGuardArgs, step: GuardedStep, inventory: NodeInventory): string[] {
  const blockers = restartsServers(step) ? describeOrphans(inventory) : [];
  const legacy = inventory.members.filter(({ isLegacy }) => isLegacy);
  const legacyServers = legacy.filter(({ isServer }) => isServer);

  const cause = describeCutOffCause(step);
  if (cause !== undefined && legacy.length > 0) {
    blockers.push(
      `${cause} would cut off these legacy nodes: ${formatNodes(legacy)}. Replace them first. ${goneNodeHint}`,
    );
  } else if (step.forgetsLegacyServers && legacyServers.length > 0) {
    blockers.push(
      `these legacy servers have not left: ${formatNodes(legacyServers)}. Keep them in consul:migration.servers ` +
        `until they have. ${goneNodeHint}`,
    );
  }

  const networks = getAllowedNetworks(settings);
  const excluded = inventory.members.filter(({ address }) => !networks.some((cidr) => cidrContains(cidr, address)));
  if (step.removesNetwork && excluded.length > 0) {
    blockers.push(
      `the security group would cut off these nodes: ${formatNodes(excluded)}. Keep their networks in ` +
        `consul:servers.allowedCidrs.nodes. ${goneNodeHint}`,
    );
  }
  return blockers;
}

function describeCutOffCause(step: GuardedStep): string | undefined {
  if (step.endsMigration) return "removing consul:migration";
  if (step.switchesTrust) return "setting consul:migration.tls to use";
  return step.replacesGossipKey ? "rotating the gossip key" : undefined;
}

function describeOrphans({ orphans }: NodeInventory): string[] {
  if (orphans.length === 0) return [];
  return [
    `these nodes have no agent and no serfHealth check, so their instances are served even if they are dead: ` +
      `${formatNodes(orphans)}. Deregister them (${formatDocsPath("operations/migration.md#rejected-steps")})`,
  ];
}

function describeScriptChecks({ scriptChecks }: NodeInventory): string[] {
  if (scriptChecks.length === 0) return [];
  return [
    `the new agents do not run these script checks: ${formatNames(scriptChecks)}. Replace each with an HTTP, TCP, ` +
      `gRPC or TTL check before you replace its agent (${formatDocsPath("operations/migration.md#what-is-preserved")})`,
  ];
}

async function runTokenAudit({ run }: MigrationGuardArgs): Promise<TokenAudit> {
  try {
    return parseTokenAudit(await run(auditTokens));
  } catch (error) {
    return { ...parseTokenAudit(""), failure: (error as Error).message };
  }
}

function describeMissingTokens(audit: TokenAudit): string[] {
  const missing = audit.withoutToken.length > 0 ? [formatMissingTokenWarning(audit.withoutToken)] : [];
  return [...missing, ...describeTokenUncertainty(audit)];
}

async function findTokenBlockers(args: MigrationGuardArgs): Promise<string[]> {
  const check = async (): Promise<TokenAudit | Pending> => {
    const result = await runTokenAudit(args);
    return result.failure === undefined ? result : new Pending(result.failure, result);
  };
  const audit = await poll(check, {
    timeoutMs: Infinity,
    maxAttempts: blockerRetries + 1,
    intervalMs: args.pollIntervalMs,
    onTimeout: ({ cause }) => cause as TokenAudit,
  });

  // If requests without a token cannot register anything now, this step takes nothing away.
  const isHarmless = !audit.anonymousWrites && audit.failure === undefined;
  const blockers = isHarmless ? [] : describeMissingTokens(audit);
  if (blockers.length === 0) return [];

  return [...blockers, "To enforce ACLs regardless, set consul:gate.ignoreMissingTokens to true for this update"];
}
