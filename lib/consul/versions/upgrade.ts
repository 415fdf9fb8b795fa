// Validates changes that must be made in steps: Consul upgrades and rotations of the CA, gossip key and tokens.

import { formatDocsPath } from "../../util/hints";
import { formatGossipTag, GossipGenerations, validateGossipKeyChange } from "../config/gossip";
import { Migration } from "../migration/compatibility";
import { formatMigrationTag, validateMigrationChange } from "../migration/steps";
import { formatSeries, getMaxUpgradeSeries, getSeriesIndex, isNewer } from "./releases";

/**
 * The Consul version and the secret generations that the servers should run. It is stored in instance tags or
 * StatefulSet annotations, so a preview can reject an unsafe change without contacting the servers.
 *
 * The CA and gossip key generations are written as `1`, `1+2` or `2+1`. The first is the one that signs or encrypts.
 * After its first rotation, the management token's generation follows that of the agent token, as in `1/2`: a stack may
 * already use all the tags that ECS allows. `consul-migration` is present only during a migration.
 */
export type RolloutTarget = Readonly<
  Record<"consul-version" | "consul-ca" | "consul-gossip" | "consul-agent-token", string> & {
    "consul-migration"?: string;
  }
>;

export interface TargetSettings {
  readonly version: string;
  readonly certificates: { readonly caGeneration: number; readonly caAlsoTrusted: readonly number[] };
  readonly gossip: GossipGenerations;
  readonly tokens: { readonly agentGeneration: number; readonly managementGeneration: number };
  readonly migration?: Migration | undefined;
  readonly servers?:
    { readonly platform: string; readonly allowedCidrs?: { readonly nodes: readonly string[] } } | undefined;
}

/** The networks from which the servers' security group admits nodes. Empty if the servers have no security group. */
export function getAllowedNetworks({ servers }: TargetSettings): readonly string[] {
  return servers?.allowedCidrs?.nodes ?? [];
}

export function getRolloutTarget(settings: TargetSettings): RolloutTarget {
  const { migration } = settings;
  const { caGeneration, caAlsoTrusted } = settings.certificates;
  const { agentGeneration, managementGeneration } = settings.tokens;
  return {
    "consul-version": settings.version,
    "consul-ca": [caGeneration, ...caAlsoTrusted].join("+"),
    "consul-gossip": formatGossipTag(settings.gossip),
    "consul-agent-token":
      managementGeneration > 1 ? `${agentGeneration}/${managementGeneration}` : String(agentGeneration),
    ...(migration && { "consul-migration": formatMigrationTag(migration, getAllowedNetworks(settings)) }),
  };
}

/** Returns the generation of the CA that signs certificates, if known. */
export function getSigningCa(target: Partial<RolloutTarget>): string | undefined {
  return target["consul-ca"]?.split("+")[0];
}

export function getTokenGenerations(target: RolloutTarget): { agent: number; management: number } {
  const [agent, management = 1] = target["consul-agent-token"].split("/");
  return { agent: Number(agent), management: Number(management) };
}

/**
 * Checks that the servers can reach the target in one update. Values that are missing in `from` count as unchanged.
 * @returns an error message, or undefined if the change is allowed
 */
export function validateTargetChange(from: Partial<RolloutTarget>, to: RolloutTarget): string | undefined {
  const current = { ...to, ...from };
  return (
    validateVersionChange(current["consul-version"], to["consul-version"]) ??
    validateMigrationChange(getDeployedMigration(from, to), to["consul-migration"]) ??
    validateCaChange(current["consul-ca"], to["consul-ca"]) ??
    validateGossipKeyChange(current["consul-gossip"], to["consul-gossip"]) ??
    validateAgentTokenChange(getTokenGenerations(current).agent, getTokenGenerations(to).agent) ??
    validateManagementTokenChange(getTokenGenerations(current).management, getTokenGenerations(to).management)
  );
}

/** Unlike the other values, a missing migration has a meaning, provided that the last update stored a target at all. */
function getDeployedMigration(from: Partial<RolloutTarget>, to: RolloutTarget): string | undefined {
  return from["consul-version"] === undefined ? to["consul-migration"] : from["consul-migration"];
}

/** Rejects a downgrade, and an upgrade that skips more releases than Consul's upgrade guide supports. */
export function validateVersionChange(from: string, to: string): string | undefined {
  if (isNewer(from, to)) {
    return (
      `cannot downgrade Consul from ${from} to ${to}: its data may be in a newer format. Set consul:version to ` +
      `${from} or later. To roll back, create a new cluster and restore a snapshot that was taken with ${to} ` +
      `(${formatDocsPath("runbooks/bad-upgrade.md#roll-back-a-consul-upgrade")})`
    );
  }
  if (getSeriesIndex(to) > getMaxUpgradeSeries(from)) {
    return (
      `cannot upgrade Consul from ${from} to ${to} in one step: first set consul:version to ` +
      `${formatSeries(getMaxUpgradeSeries(from))}.x and run \`pulumi up\`, then continue the upgrade`
    );
  }
  return undefined;
}

/** Old and new servers must trust each other during the rollout, so both signing CAs must be trusted on both sides. */
export function validateCaChange(from: string, to: string): string | undefined {
  const trustedBefore = from.split("+");
  const trustedAfter = to.split("+");
  const [oldSigningCa = ""] = trustedBefore;
  const [newSigningCa = ""] = trustedAfter;

  if (!trustedBefore.includes(newSigningCa)) {
    return (
      `no node trusts CA generation ${newSigningCa} yet: first set consul:certificates to caGeneration ` +
      `${oldSigningCa} with caAlsoTrusted [${newSigningCa}] and run \`pulumi up\`, then continue the rotation`
    );
  }
  if (!trustedAfter.includes(oldSigningCa)) {
    return (
      `the other servers still present certificates signed by CA generation ${oldSigningCa}: keep it in ` +
      "certificates.caAlsoTrusted for this step, run `pulumi up`, then remove it"
    );
  }
  return undefined;
}

function validateAgentTokenChange(from: number, to: number): string | undefined {
  if (to >= from) return undefined;
  return (
    `cannot roll back the agent token from generation ${from} to ${to}: token ${from} would stay valid. Set ` +
    `consul:tokens.agentGeneration to ${from + 1}, which creates a new token and revokes all earlier ones`
  );
}

function validateManagementTokenChange(from: number, to: number): string | undefined {
  if (to >= from) return undefined;
  return (
    `cannot roll back the management token from generation ${from} to ${to}, which may have been revoked. Set ` +
    `consul:tokens.managementGeneration to ${from}, or to ${from + 1} for a new token`
  );
}
