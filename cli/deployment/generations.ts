// Compares the generations of the credentials in a stack file with the deployed ones. A file that was reverted, or
// checked out before a rotation was committed, would undo that rotation.

import type { PlainSettings } from "../../settings";
import { revokesPreviousToken } from "../../settings/blocks/apps";
import { Edit, formatEdit } from "../project/edit-stack-file";

/** A credential of which nodes accept several generations while they switch from one to the next. */
export interface OverlappingGenerations {
  readonly primary: number;
  readonly others: readonly number[];
}

interface TokenGeneration {
  readonly generation: number;
  /** Whether the generation before it is still valid. */
  readonly keepsPrevious: boolean;
}

/** Not secret. A credential is undefined if the stack does not generate it. */
export interface Generations {
  readonly gossip: OverlappingGenerations | undefined;
  readonly ca: OverlappingGenerations | undefined;
  readonly agentToken: number | undefined;
  readonly managementToken: TokenGeneration | undefined;
  /** By the name of the application. */
  readonly appTokens: Readonly<Record<string, TokenGeneration>>;
}

/** A credential whose settings are older than the deployment. */
export interface Revert {
  /** Such as "the gossip key". */
  readonly credential: string;
  /** What makes the settings match the deployment again. */
  readonly edits: readonly Edit[];
  /** Whether deploying the settings would only roll back one step of an unfinished rotation. */
  readonly isRollback: boolean;
}

export type CredentialSettings = Pick<PlainSettings, "gossip" | "certificates" | "tokens" | "apps">;

export function getGenerations({ gossip, certificates, tokens }: CredentialSettings): Generations {
  return {
    gossip: { primary: gossip.generation, others: gossip.alsoAccepted },
    ca: { primary: certificates.caGeneration, others: certificates.caAlsoTrusted },
    agentToken: tokens.agentGeneration,
    managementToken: { generation: tokens.managementGeneration, keepsPrevious: tokens.keepOldManagementToken },
    appTokens: {},
  };
}

/** @returns the arguments of `rotate` for each credential whose previous generation is still valid */
export function listUnfinishedRotations({ gossip, ca, managementToken, appTokens }: Generations): string[] {
  const keepsPrevious = (token?: TokenGeneration): boolean => token?.keepsPrevious === true && token.generation > 1;

  return [
    ...(ca?.others.length ? ["ca"] : []),
    ...(keepsPrevious(managementToken) ? ["management-token"] : []),
    ...(gossip?.others.length ? ["gossip"] : []),
    ...(Object.values(appTokens).some(keepsPrevious) ? ["app-tokens"] : []),
  ];
}

export function findReverts(settings: CredentialSettings, deployed: Generations | undefined): Revert[] {
  if (deployed === undefined) return [];

  return [
    findGossipRevert(settings, deployed),
    findCaRevert(settings, deployed),
    findAgentTokenRevert(settings, deployed),
    findManagementTokenRevert(settings, deployed),
    ...findAppTokenReverts(settings, deployed),
  ].filter((revert) => revert !== undefined);
}

/** @param reverts must not be empty */
export function describeReverts(stackName: string, reverts: readonly Revert[]): string {
  const credentials = reverts.map(({ credential }) => credential).join(" and ");
  const edits = reverts.flatMap((revert) => revert.edits.map(formatEdit)).join(", ");

  return (
    `Pulumi.${stackName}.yaml is older than the deployment, and would undo the rotation of ${credentials}. ` +
    `Use the file that the rotation edited, or ${edits}`
  );
}

function findGossipRevert({ gossip }: CredentialSettings, { gossip: deployed }: Generations): Revert | undefined {
  const desired = { primary: gossip.generation, others: gossip.alsoAccepted };
  if (deployed === undefined || !isOlder(desired, deployed)) return undefined;

  const edits = listOverlapEdits(["gossip", "generation", "alsoAccepted"], desired, deployed);
  if (gossip.existingKey !== undefined && !listAll(deployed).includes(1)) {
    edits.push({ path: ["gossip", "existingKey"], value: undefined });
  }
  return { credential: "the gossip key", edits, isRollback: isRollback(desired, deployed) };
}

function findCaRevert({ certificates }: CredentialSettings, { ca: deployed }: Generations): Revert | undefined {
  const desired = { primary: certificates.caGeneration, others: certificates.caAlsoTrusted };
  if (deployed === undefined || !isOlder(desired, deployed)) return undefined;

  const edits = listOverlapEdits(["certificates", "caGeneration", "caAlsoTrusted"], desired, deployed);
  return { credential: "the CA", edits, isRollback: isRollback(desired, deployed) };
}

function listAll({ primary, others }: OverlappingGenerations): number[] {
  return [primary, ...others];
}

function isOlder(desired: OverlappingGenerations, deployed: OverlappingGenerations): boolean {
  const lacksNewest = Math.max(...listAll(desired)) < Math.max(...listAll(deployed));
  const hasRemoved = desired.others.some((other) => other < deployed.primary && !deployed.others.includes(other));
  return desired.primary < deployed.primary || lacksNewest || hasRemoved;
}

function isRollback(desired: OverlappingGenerations, deployed: OverlappingGenerations): boolean {
  const addsNothing = listAll(desired).every((generation) => listAll(deployed).includes(generation));
  return addsNothing && listAll(desired).includes(deployed.primary);
}

function listOverlapEdits(
  [setting, primaryKey, othersKey]: readonly [string, string, string],
  desired: OverlappingGenerations,
  { primary, others }: OverlappingGenerations,
): Edit[] {
  const edits: Edit[] = [];
  if (desired.primary !== primary) edits.push({ path: [setting, primaryKey], value: primary });
  if (desired.others.join() !== others.join()) {
    edits.push({ path: [setting, othersKey], value: others.length > 0 ? others : undefined });
  }
  return edits;
}

function findAgentTokenRevert({ tokens }: CredentialSettings, { agentToken }: Generations): Revert | undefined {
  if (agentToken === undefined || tokens.agentGeneration >= agentToken) return undefined;

  const edits: Edit[] = [{ path: ["tokens", "agentGeneration"], value: agentToken }];
  return { credential: "the agent token", edits, isRollback: false };
}

function findManagementTokenRevert(
  { tokens }: CredentialSettings,
  { managementToken: deployed }: Generations,
): Revert | undefined {
  const desired = { generation: tokens.managementGeneration, keepsPrevious: tokens.keepOldManagementToken };
  if (deployed === undefined || !isOlderToken(desired, deployed)) return undefined;

  const edits: Edit[] = [];
  if (desired.generation !== deployed.generation) {
    edits.push({ path: ["tokens", "managementGeneration"], value: deployed.generation });
  }
  if (desired.keepsPrevious !== deployed.keepsPrevious) {
    edits.push({ path: ["tokens", "keepOldManagementToken"], value: deployed.keepsPrevious ? true : undefined });
  }
  return { credential: "the management token", edits, isRollback: false };
}

function findAppTokenReverts({ apps = [] }: CredentialSettings, { appTokens }: Generations): Revert[] {
  return apps.flatMap((app, index) => {
    const { name } = app;
    const desired = { generation: app.tokenGeneration, keepsPrevious: !revokesPreviousToken(app) };
    const deployed = Object.hasOwn(appTokens, name) ? appTokens[name] : undefined;
    if (deployed === undefined || !isOlderToken(desired, deployed)) return [];

    const edits: Edit[] = [];
    if (desired.generation !== deployed.generation) {
      edits.push({ path: ["apps", index, "tokenGeneration"], value: deployed.generation });
    }
    if (app.revokeOldToken) edits.push({ path: ["apps", index, "revokeOldToken"], value: undefined });
    if (!deployed.keepsPrevious) {
      edits.push({ path: ["apps", index, "revokedGeneration"], value: deployed.generation - 1 });
    }
    return [
      {
        credential: `the token of ${name}`,
        edits: edits.map((edit) => ({ ...edit, itemName: name })),
        isRollback: false,
      },
    ];
  });
}

function isOlderToken(desired: TokenGeneration, deployed: TokenGeneration): boolean {
  if (desired.generation !== deployed.generation) return desired.generation < deployed.generation;
  return desired.generation > 1 && desired.keepsPrevious && !deployed.keepsPrevious;
}
