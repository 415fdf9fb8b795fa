// Recreates a server under the same name in another zone. gate.skip lists it from the first edit until it has rejoined,
// which lets the update replace it, and tells a second run that the move is under way.

import { formatDocsPath, formatUpCommand } from "../../../lib/util/hints";
import { createDeployment, Deployment, openServersDeployment } from "../../deployment/deployment";
import { formatReference } from "../../deployment/hints";
import { createUnknownServerError } from "../../deployment/servers/hosts";
import { createDeployStep } from "../../operation/deploy-step";
import { addWarnings, Plan, Step } from "../../operation/steps";
import {
  assertDeployed,
  formatTargets,
  getFileName,
  openReadableTargets,
  DeployTargets,
} from "../../operation/targets";
import { findChangedSettings } from "../../pipeline/deployed-settings";
import { Edit, formatEdit } from "../../project/edit-stack-file";
import { projectDir } from "../../project/paths";
import { assertDeletable, createRefundSteps, describePurchase, needsRefresh } from "./billing";
import { createGate } from "./guards";
import { evictServer, isAlive, readMembership, stopForDeletion } from "./membership";
import type { Placement } from "./placement";
import { getPlatform } from "./platforms";
import { getDeploymentSetUrn, getInstanceUrn, listProtectedUrns } from "./resources";
import { createSkipEdit, describeProgramEdits, createEditedDeployment, readRawSettings } from "./settings";
import { createSnapshotStep } from "./snapshot";

const undeployedNote = "this also deploys any change of the program or of a contents folder that is not deployed yet";

/**
 * What is next. A move that is run again resumes at a later stage.
 * - `new`: the settings have the old placement, and no move has started.
 * - `leave`: the old instance is still a Raft peer, or a failed move gets another placement.
 * - `create`: the server has left, and gate.skip lists it.
 * - `announce`: the server has joined at its new address, which the other nodes may lack.
 */
type Stage = "new" | "leave" | "create" | "announce";

interface Move {
  readonly server: string;
  readonly stage: Stage;
  /** The deployment as its settings are now. */
  readonly configured: Deployment;
  /** With the server at the address that it leaves. */
  readonly unmoved: Deployment;
  /** With the server at its new address. */
  readonly moved: Deployment;
  readonly targets: DeployTargets;
  /** The edits before the new server is created, and after it has joined. */
  readonly firstEdits: readonly Edit[];
  readonly lastEdits: readonly Edit[];
  /** Whether the move may deploy other changes than those of the settings. */
  readonly skipsPreview: boolean;
}

/** @param selected the stack that the user named */
export async function planMove(selected: Deployment, server: string, placement: Placement): Promise<Plan> {
  const configured = await openServersDeployment(selected);
  const placementEdits = listPlacementEdits(configured, server, placement);

  const membership = await readMembership(configured);
  const peerAddress = membership.peers.find(({ Node }) => Node === server)?.Address.split(":")[0];
  const oldAddress = peerAddress === placement.address ? undefined : peerAddress;
  const stage = findStage(configured, server, placementEdits, oldAddress);

  const { moved, firstEdits, lastEdits } = planEdits(configured, server, stage, placementEdits);
  const unmoved = oldAddress === undefined ? configured : withAddress(configured, server, oldAddress);
  if (mustLeave(stage)) await assertDeletable(unmoved, [server]);

  const { targets, warnings } = await openReadableTargets(configured, selected);
  const startsUpdate = stage === "new" && configured.component === undefined;
  const skipsPreview = startsUpdate && (await checkDeployed(targets, isAlive(membership, server))) === "settings";

  const move: Move = { server, stage, configured, unmoved, moved, targets, firstEdits, lastEdits, skipsPreview };
  const destination = placement.zone ?? placement.address;
  const title = `${mustLeave(stage) ? "Move" : "Resume the move of"} ${server} in ${configured.name} to ${destination}`;

  // The settings of a ConsulCluster are in its program, so the user edits and deploys them.
  if (configured.component !== undefined) {
    const steps = mustLeave(stage) ? [...listLeaveSteps(move), createUnprotectStep(move)] : [];
    const conclusion = describeProgramEdits(configured, await listInstructions(move));
    return addWarnings({ title, steps, conclusion }, warnings);
  }

  const conclusion = `Moved ${server} to ${destination}. Commit ${getFileName(configured)}.`;
  return addWarnings({ title, steps: listSteps(move), conclusion }, warnings);
}

/** @param oldAddress the server's address in Raft, unless that is the new one */
function findStage(
  { settings }: Deployment,
  server: string,
  placementEdits: readonly Edit[],
  oldAddress: string | undefined,
): Stage {
  const isUnderWay = settings.gate.skip.includes(server);

  if (placementEdits.length > 0) return isUnderWay ? "leave" : "new";
  if (oldAddress !== undefined) return "leave";
  return isUnderWay ? "create" : "announce";
}

function mustLeave(stage: Stage): boolean {
  return stage === "new" || stage === "leave";
}

function planEdits(
  configured: Deployment,
  server: string,
  stage: Stage,
  placementEdits: readonly Edit[],
): Pick<Move, "moved" | "firstEdits" | "lastEdits"> {
  const raw = readRawSettings(configured);
  const { skip } = configured.settings.gate;
  const others = skip.filter((name) => name !== server);

  const addSkip = skip.includes(server) ? [] : [createSkipEdit(raw, [...others, server])];
  const firstEdits = mustLeave(stage) ? [...placementEdits, ...addSkip] : [];
  const lastEdits = stage === "announce" ? [] : [createSkipEdit(raw, others)];
  return { moved: createEditedDeployment(configured, raw, firstEdits), firstEdits, lastEdits };
}

/**
 * An upgrade of this package changes resources too, and the repair of a failed server cannot wait for its rollout.
 * @returns what is known to be deployed
 * @throws if a preview shows changes
 */
async function checkDeployed(targets: DeployTargets, isServerAlive: boolean): Promise<"settings" | "everything"> {
  if (!isServerAlive && (await hasDeployedSettings(targets))) return "settings";

  await assertDeployed(targets);
  return "everything";
}

function listSteps(move: Move): Step[] {
  switch (move.stage) {
    case "new":
    case "leave":
      return [...listLeaveSteps(move), createRecreateStep(move), createAnnounceStep(move)];
    case "create":
      return [createRecreateStep(move), createAnnounceStep(move)];
    case "announce":
      return [createAnnounceStep(move)];
  }
}

function listLeaveSteps({ server, configured, unmoved }: Move): Step[] {
  const errorTitle = `cannot move ${server}`;
  return [
    createSnapshotStep(configured, errorTitle, [server]),
    ...createRefundSteps(unmoved, errorTitle, [server]),
    createLeaveStep(unmoved, errorTitle, server),
  ];
}

/** If the zone returns during a move, the old instance rejoins although the settings have the new address. */
function withAddress(deployment: Deployment, server: string, address: string): Deployment {
  const { settings } = deployment;
  if (settings.servers?.platform !== "ecs") return deployment;

  const nodes = settings.servers.nodes.map((node) => (node.name === server ? { ...node, address } : node));
  const servers = { ...settings.servers, nodes };
  return createDeployment({ ...deployment, settings: { ...settings, servers } }, deployment.options);
}

/** False if Pulumi's history cannot tell. */
async function hasDeployedSettings(targets: DeployTargets): Promise<boolean> {
  const isDeployed = async ({ reference, project, settings, outputs }: Deployment): Promise<boolean> => {
    // After a scheduled update, `findChangedSettings` ignores the version.
    if (reference === undefined || settings.version !== outputs.consulVersion) return false;

    return (await findChangedSettings(reference, project, { cwd: projectDir })).length === 0;
  };

  const results = await Promise.all(targets.map(({ deployment }) => isDeployed(deployment).catch(() => false)));
  return results.every(Boolean);
}

/** @returns no edits if the settings have the placement already */
function listPlacementEdits(deployment: Deployment, server: string, placement: Placement): Edit[] {
  const { servers } = deployment;
  const { hasInstances } = getPlatform(deployment);
  if (servers.nodes.length === 0) {
    throw new Error("a pod has no fixed address, and runs in the zone of its volume. Omit --address and --zone");
  }

  const index = servers.names.indexOf(server);
  const current: Partial<Placement> | undefined = servers.nodes[index];
  if (current === undefined) throw createUnknownServerError(servers, server);

  if (hasInstances && (placement.zone === undefined || placement.vswitchId === undefined)) {
    throw new Error(`to move ${server}, also pass --zone and --vswitch`);
  }

  const keys = (Object.keys(placement) as (keyof Placement)[]).filter((key) => placement[key] !== current[key]);
  const isInPlace = keys.every((key) => key === "vswitchCidr");
  if (isInPlace) return [];

  // Without a new zone, Pulumi would keep the instance and its data. With the old address, it could not create one.
  const isNewInstance = keys.includes("address") && (!hasInstances || keys.includes("zone"));
  // A move that has failed may need only one value corrected.
  if (!isNewInstance && !deployment.settings.gate.skip.includes(server)) {
    throw new Error(
      `a move changes both the zone and the address of ${server}. For another change, add a server and remove this ` +
        `one (see ${formatDocsPath("operations/servers.md")})`,
    );
  }
  return keys.map((key) => ({ path: ["servers", "nodes", index, key], value: placement[key] }));
}

function createLeaveStep(deployment: Deployment, errorTitle: string, server: string): Step {
  return {
    title: `Take ${server} out of the cluster`,
    actions: ["stop Consul and remove the server from Raft"],
    run: async (signal, lock) => {
      await createGate(deployment, signal).waitUntilNotNeeded(errorTitle, [server]);
      await stopForDeletion(deployment, server, lock);
      await evictServer(deployment, server, signal);
    },
  };
}

function createUnprotectStep({ server, targets: [{ deployment, deployer }] }: Move): Step {
  return {
    title: "Unprotect its instance and data disk",
    actions: [],
    run: () => deployer.unprotect(listProtectedUrns(deployment, server)),
  };
}

/**
 * The other instances wait for the second update. A move can make them join or leave the deployment set, which may
 * stop them, and the gate would not allow that while a server is missing.
 */
function listExcludedUrns({ server, moved }: Move): string[] {
  const others = moved.servers.names.filter((name) => name !== server);
  return [...others.map((name) => getInstanceUrn(moved, name)), getDeploymentSetUrn(moved)];
}

function createRecreateStep(move: Move): Step {
  const { server, moved, targets, firstEdits } = move;
  const [target] = targets;
  const { hasInstances } = getPlatform(moved);

  return createDeployStep({
    title: hasInstances
      ? `Recreate ${server}, and delete its old instance and data disk`
      : `Start ${server} at its new address`,
    targets: [target],
    edits: firstEdits,
    notes: [
      ...(move.skipsPreview ? [undeployedNote] : []),
      ...describePurchase(moved),
      `wait until ${server} is a healthy voter`,
    ],
    prepare: () => target.deployer.unprotect(listProtectedUrns(moved, server)),
    getUpOptions: async () => {
      const hosts = await moved.servers.list();
      const wasDeleted = hosts.some(({ name, status }) => name === server && status === "missing");
      return { exclude: listExcludedUrns(move), refresh: wasDeleted || needsRefresh(moved) };
    },
    finish: async (signal) => {
      // A new instance starts Consul when it boots. The local supervisor does not start a node that has been stopped.
      if (!hasInstances) await moved.servers.start(server);
      await createGate(moved, signal, [server]).waitUntilHealthy(`${server} has not joined`);
    },
  });
}

function createAnnounceStep({ server, moved, targets, lastEdits }: Move): Step {
  return createDeployStep({
    title: "Give the other nodes the new address",
    targets,
    edits: lastEdits,
    finish: (signal) => createGate(moved, signal, [server]).waitUntilHealthy("not all servers are healthy"),
  });
}

async function listInstructions(move: Move): Promise<string[]> {
  const { targets, firstEdits, lastEdits } = move;
  const [{ deployment, deployer }] = targets;

  // Pulumi corrupts its state if it creates a resource that depends on an excluded one that does not exist yet.
  const excludedUrns = await deployer.findUrns(listExcludedUrns(move));
  const flags = excludedUrns.map((urn) => `--exclude '${urn}'`);

  const recreate = [
    ...firstEdits.map(formatEdit),
    `Run \`${formatUpCommand(formatReference(deployment), "--refresh", ...flags)}\`.`,
  ];
  return [...(lastEdits.length > 0 ? recreate : []), ...lastEdits.map(formatEdit), `Deploy ${formatTargets(targets)}.`];
}
