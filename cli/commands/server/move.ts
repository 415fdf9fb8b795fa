// Recreates a server under the same name in another zone. gate.skip lists it from the first edit until it has rejoined,
// which lets the update replace it, and tells a second run that the move is under way.

import { formatDocsPath } from "../../../lib/hints";
import { createUnknownServerError } from "../../deployment/server-shell";
import type { Stack } from "../../deployment/stack";
import type { Plan, Step } from "../../operation/steps";
import {
  assertDeployed,
  formatFileEdits,
  formatTargets,
  getFileName,
  openTargets,
  Targets,
} from "../../operation/targets";
import { Edit, editStackFile, formatEdit } from "../../project/edit-stack-file";
import { evictServer, readMembership, stopForDeletion } from "./membership";
import type { Placement } from "./request";
import { getDeploymentSetUrn, getInstanceUrn, listProtectedUrns } from "./resources";
import { createGate, Session } from "./session";
import { createSkipEdit, describeProgramEdits, openEditedSession, readRawSettings } from "./settings";
import { createSnapshotStep } from "./snapshot";

interface Move {
  readonly server: string;
  /** The servers at their new addresses. */
  readonly moved: Session;
  readonly targets: Targets;
  /** The edits before the new server is created, and after it has joined. */
  readonly firstEdits: readonly Edit[];
  readonly lastEdits: readonly Edit[];
}

/** @param selected the stack that the user named */
export async function planMove(session: Session, selected: Stack, server: string, placement: Placement): Promise<Plan> {
  const { stack } = session;
  const { skip } = stack.settings.gate;
  const raw = readRawSettings(session);
  const placementEdits = listPlacementEdits(session, server, placement);

  const { peers } = await readMembership(session);
  const hasOldPeer = peers.some(({ Node, Address }) => Node === server && !Address.startsWith(`${placement.address}:`));
  const mustLeave = placementEdits.length > 0 || hasOldPeer;
  const isSkipped = skip.includes(server);
  const mustCreate = mustLeave || isSkipped;

  const firstEdits = [...placementEdits, ...(mustLeave && !isSkipped ? [createSkipEdit(raw, [...skip, server])] : [])];
  const otherSkipped = skip.filter((name) => name !== server);
  const lastEdits = mustCreate ? [createSkipEdit(raw, otherSkipped)] : [];
  const moved = openEditedSession(session, raw, firstEdits);

  const targets = await openTargets(stack, selected);
  const isNew = placementEdits.length > 0 && !isSkipped;
  if (isNew && stack.component === undefined) await assertDeployed(targets);

  const move: Move = { server, moved, targets, firstEdits, lastEdits };
  const destination = placement.zone ?? placement.address;
  const title = `${mustLeave ? "Move" : "Resume the move of"} ${server} in ${stack.name} to ${destination}`;
  const errorTitle = `cannot move ${server}`;
  const steps = mustLeave
    ? [createSnapshotStep(session, errorTitle, [server]), createLeaveStep(session, errorTitle, server)]
    : [];

  if (stack.component !== undefined) {
    if (mustLeave) steps.push(createUnprotectStep(move));
    return { title, steps, conclusion: describeProgramEdits(stack, await listInstructions(move)) };
  }

  if (mustCreate) steps.push(createRecreateStep(move));
  steps.push(createDeployStep(move));
  return { title, steps, conclusion: `Moved ${server} to ${destination}. Commit ${getFileName(stack)}.` };
}

/** @returns no edits if the settings have the placement already */
function listPlacementEdits({ stack, transport }: Session, server: string, placement: Placement): Edit[] {
  const { servers } = stack.settings;
  if (servers?.platform !== "ecs" && servers?.platform !== "local") {
    throw new Error("a pod has no fixed address, and runs in the zone of its volume. Omit --address and --zone");
  }

  const index = transport.names.indexOf(server);
  const current: Partial<Placement> | undefined = servers.nodes[index];
  if (current === undefined) throw createUnknownServerError(transport, server);

  if (servers.platform === "ecs" && (placement.zone === undefined || placement.vswitchId === undefined)) {
    throw new Error(`to move ${server}, also pass --zone and --vswitch`);
  }

  const keys = (Object.keys(placement) as (keyof Placement)[]).filter((key) => placement[key] !== current[key]);
  const isInPlace = keys.every((key) => key === "vswitchCidr");
  if (isInPlace) return [];

  // Without a new zone, Pulumi would keep the instance and its data. With the old address, it could not create one.
  const isNewInstance = keys.includes("address") && (servers.platform === "local" || keys.includes("zone"));
  // A move that has failed may need only one value corrected.
  if (!isNewInstance && !stack.settings.gate.skip.includes(server)) {
    throw new Error(
      `a move changes both the zone and the address of ${server}. For another change, add a server and remove this ` +
        `one (see ${formatDocsPath("operations/servers.md")})`,
    );
  }
  return keys.map((key) => ({ path: ["servers", "nodes", index, key], value: placement[key] }));
}

function createLeaveStep(session: Session, errorTitle: string, server: string): Step {
  return {
    title: `Take ${server} out of the cluster`,
    actions: ["stop Consul and remove the server from Raft"],
    run: async (signal) => {
      await createGate(session, signal).waitUntilNotNeeded(errorTitle, [server]);
      await stopForDeletion(session, server);
      await evictServer(session, server, signal);
    },
  };
}

function createUnprotectStep({ server, targets: [{ stack, deployer }] }: Move): Step {
  return {
    title: "Unprotect its instance and data disk",
    actions: [],
    run: () => deployer.unprotect(listProtectedUrns(stack, server)),
  };
}

/**
 * The other instances wait for the second update. A move can make them join or leave the deployment set, which may
 * stop them, and the gate would not allow that while a server is missing.
 */
function listExcludedUrns({ server, moved: { stack, transport } }: Move): string[] {
  const others = transport.names.filter((name) => name !== server);
  return [...others.map((name) => getInstanceUrn(stack, name)), getDeploymentSetUrn(stack)];
}

function createRecreateStep(move: Move): Step {
  const { server, moved, targets, firstEdits } = move;
  const [{ stack, deployer }] = targets;
  const isLocal = stack.directory !== undefined;

  return {
    title: isLocal
      ? `Start ${server} at its new address`
      : `Recreate ${server}, and delete its old instance and data disk`,
    actions: [...formatFileEdits(stack, firstEdits), `deploy ${stack.name}`, `wait until ${server} is a healthy voter`],
    run: async (signal) => {
      if (firstEdits.length > 0) editStackFile(stack.name, firstEdits);
      await createUnprotectStep(move).run(signal);

      const hosts = await moved.transport.list();
      const wasDeleted = hosts.some(({ name, status }) => name === server && status === "missing");
      await deployer.up({ exclude: listExcludedUrns(move), refresh: wasDeleted, signal });

      // The supervisor does not start a node that has been stopped.
      if (isLocal) await moved.control.start(server);
      await createGate(moved, signal, [server]).waitUntilHealthy(`${server} has not joined`);
    },
  };
}

function createDeployStep({ server, moved, targets, lastEdits }: Move): Step {
  const [{ stack }] = targets;

  return {
    title: "Give the other nodes the new address",
    actions: [...formatFileEdits(stack, lastEdits), `deploy ${formatTargets(targets)}`],
    run: async (signal) => {
      if (lastEdits.length > 0) editStackFile(stack.name, lastEdits);

      for (const { deployer } of targets) await deployer.up({ signal });
      await createGate(moved, signal, [server]).waitUntilHealthy("not all servers are healthy");
    },
  };
}

async function listInstructions(move: Move): Promise<string[]> {
  const { targets, firstEdits, lastEdits } = move;
  const [{ stack, deployer }] = targets;

  // Pulumi corrupts its state if it creates a resource that depends on an excluded one that does not exist yet.
  const excludedUrns = await deployer.findUrns(listExcludedUrns(move));
  const flags = excludedUrns.map((urn) => `--exclude '${urn}'`).join(" ");

  const recreate = [...firstEdits.map(formatEdit), `Run \`pulumi up -s ${stack.name} --refresh ${flags}\`.`];
  return [...(lastEdits.length > 0 ? recreate : []), ...lastEdits.map(formatEdit), `Deploy ${formatTargets(targets)}.`];
}
