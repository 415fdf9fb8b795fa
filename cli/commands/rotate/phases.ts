// The phases of each rotation, as edits of the settings (docs/operations/rotate.md). The settings show which phase is
// the current one, so a rotation keeps no state of its own.

import type { PlainSettings } from "../../../settings";
import { AppTokenSettings, revokesPreviousToken } from "../../../settings/blocks/apps";
import type { Edit } from "../../project/edit-stack-file";

export interface Phase {
  readonly title: string;
  /** Empty if the settings already describe this phase, so that it only has to be deployed. */
  readonly edits: readonly Edit[];
  /** What the phase may break, one line each. */
  readonly warnings?: readonly string[];
}

export interface Rotation {
  /** The generation that is in use afterwards. Undefined for several credentials. */
  readonly generation?: number;
  /** The phases that remain. The first has no edits if the rotation has already started. */
  readonly phases: readonly Phase[];
}

export function isNewRotation({ phases }: Rotation): boolean {
  return phases[0]?.edits.length !== 0;
}

/** A credential of which nodes accept several generations while they switch from one to the next. */
interface OverlappingCredential {
  readonly noun: string;
  readonly setting: string;
  readonly primaryKey: string;
  readonly othersKey: string;
  readonly primary: number;
  readonly others: readonly number[];
  /** Edits that go with removing the old generation. */
  readonly cleanUp?: readonly Edit[];
}

/** @param isLastPhasePending the settings describe a finished rotation, but the old generation is still deployed */
export function planGossipRotation({ gossip }: Pick<PlainSettings, "gossip">, isLastPhasePending: boolean): Rotation {
  const credential: OverlappingCredential = {
    noun: "gossip key",
    setting: "gossip",
    primaryKey: "generation",
    othersKey: "alsoAccepted",
    primary: gossip.generation,
    others: gossip.alsoAccepted,
    cleanUp: gossip.existingKey === undefined ? [] : [{ path: ["gossip", "existingKey"], value: undefined }],
  };
  return planOverlappingRotation(credential, isLastPhasePending);
}

export function planCaRotation(
  { certificates }: Pick<PlainSettings, "certificates">,
  isLastPhasePending: boolean,
): Rotation {
  const credential: OverlappingCredential = {
    noun: "CA",
    setting: "certificates",
    primaryKey: "caGeneration",
    othersKey: "caAlsoTrusted",
    primary: certificates.caGeneration,
    others: certificates.caAlsoTrusted,
  };
  return planOverlappingRotation(credential, isLastPhasePending);
}

function planOverlappingRotation(credential: OverlappingCredential, isLastPhasePending: boolean): Rotation {
  const { noun, setting, primaryKey, othersKey, primary, others, cleanUp = [] } = credential;
  const isNew = others.length === 0 && !isLastPhasePending;
  const generation = isNew ? primary + 1 : Math.max(primary, ...others);
  const oldGenerations = [primary, ...others].filter((other) => other !== generation);

  const phases: Phase[] = [
    { title: `Distribute the new ${noun}`, edits: [{ path: [setting, othersKey], value: [generation] }] },
    {
      title: `Switch to the new ${noun}`,
      edits: [
        { path: [setting, primaryKey], value: generation },
        { path: [setting, othersKey], value: oldGenerations },
      ],
    },
    { title: `Remove the old ${noun}`, edits: [{ path: [setting, othersKey], value: undefined }, ...cleanUp] },
  ];

  if (isNew) return { generation, phases };
  if (others.length === 0) return { generation, phases: resumeAt(2, phases) };
  return { generation, phases: resumeAt(primary === generation ? 1 : 0, phases) };
}

export function planAgentTokenRotation({ tokens }: Pick<PlainSettings, "tokens">, isPending: boolean): Rotation {
  const generation = tokens.agentGeneration + (isPending ? 0 : 1);
  const phases: Phase[] = [
    { title: "Switch to a new agent token", edits: [{ path: ["tokens", "agentGeneration"], value: generation }] },
  ];
  return { generation, phases: isPending ? resumeAt(0, phases) : phases };
}

/**
 * @param isLastPhasePending the settings describe a finished rotation, but the old token has not been revoked
 * @param warnings about revoking the old token
 */
export function planManagementTokenRotation(
  { tokens }: Pick<PlainSettings, "tokens">,
  isLastPhasePending: boolean,
  warnings: readonly string[] = [],
): Rotation {
  const isOldTokenValid = tokens.managementGeneration > 1 && tokens.keepOldManagementToken;
  const isNew = !isOldTokenValid && !isLastPhasePending;
  const generation = tokens.managementGeneration + (isNew ? 1 : 0);

  // Pulumi saves outputs only if an update succeeds. In a single phase, a failure could leave a revoked token in them.
  const keepPath = ["tokens", "keepOldManagementToken"] as const;
  const phases: Phase[] = [
    {
      title: "Switch to a new management token",
      edits: [
        { path: ["tokens", "managementGeneration"], value: generation },
        { path: keepPath, value: true },
      ],
    },
    { title: "Revoke the old management token", edits: [{ path: keepPath, value: undefined }], warnings },
  ];
  return { generation, phases: isNew ? phases : resumeAt(isOldTokenValid ? 0 : 1, phases) };
}

/** The titles of the phases, in order. */
export const appTokenPhases = { issue: "Issue a new token", revoke: "Revoke the old token" };

/**
 * @param index the application's position in `consul:apps`
 * @param warnings about revoking the old token
 */
export function planAppTokenRotation(
  app: AppTokenSettings & { readonly name: string },
  index: number,
  isLastPhasePending: boolean,
  warnings: readonly string[] = [],
): Rotation {
  const { name, tokenGeneration, revokeOldToken } = app;
  const isOldTokenValid = tokenGeneration > 1 && !revokesPreviousToken(app);
  const isNew = !isOldTokenValid && !isLastPhasePending;
  const generation = tokenGeneration + (isNew ? 1 : 0);

  const edit = (key: string, value: unknown): Edit => ({ path: ["apps", index, key], value, itemName: name });
  const phases: Phase[] = [
    {
      title: appTokenPhases.issue,
      edits: [edit("tokenGeneration", generation), ...(revokeOldToken ? [edit("revokeOldToken", undefined)] : [])],
    },
    // Unlike `revokeOldToken`, this has no effect on the next rotation.
    { title: appTokenPhases.revoke, edits: [edit("revokedGeneration", generation - 1)], warnings },
  ];
  return { generation, phases: isNew ? phases : resumeAt(isOldTokenValid ? 0 : 1, phases) };
}

function resumeAt(index: number, phases: readonly Phase[]): Phase[] {
  return phases.slice(index).map((phase, position) => (position === 0 ? { ...phase, edits: [] } : phase));
}
