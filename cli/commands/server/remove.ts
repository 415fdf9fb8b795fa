// Goes from five servers to three.

import { runOnAnyHost } from "../../../lib/transport/transport";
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
import { evictServer, isAlive, Membership, readMembership, stopForDeletion } from "./membership";
import { listProtectedUrns } from "./resources";
import { createGate, Session } from "./session";
import { createSkipEdit, describeProgramEdits, openEditedSession, RawSettings, readRawSettings } from "./settings";
import { createSnapshotStep } from "./snapshot";

const remainingCount = 3;

/** @param selected the stack that the user named */
export async function planRemoval(session: Session, selected: Stack, servers: readonly string[]): Promise<Plan> {
  const { stack, transport } = session;
  const names = servers.join(" and ");
  const raw = readRawSettings(session);

  const isNew = servers.some((server) => transport.names.includes(server));
  const edits = isNew ? listRemovalEdits(session, raw, servers) : [];
  const remaining = openEditedSession(session, raw, edits);

  const membership = await readMembership(session);
  const targets = await openTargets(stack, selected);
  if (!isNew) await assertRemovalStarted(session, targets, membership, servers);
  else if (stack.component === undefined) await assertDeployed(targets);

  const title = `${isNew ? "Remove" : "Resume the removal of"} ${names} from ${stack.name}`;
  const errorTitle = `cannot remove ${names}`;
  const steps = isNew ? [createSnapshotStep(session, errorTitle, servers)] : [];
  steps.push(createLeaveStep(session, errorTitle, servers));

  if (stack.component !== undefined) {
    if (stack.settings.servers?.platform === "ecs") steps.push(createUnprotectStep(targets, servers));
    const instructions = [...edits.map(formatEdit), `Deploy ${formatTargets(targets)}.`];
    return { title, steps, conclusion: `${names} have left the cluster. ${describeProgramEdits(stack, instructions)}` };
  }

  steps.push(createDeployStep(remaining, targets, servers, edits));
  return { title, steps, conclusion: `Removed ${names}. Commit ${getFileName(stack)}.` };
}

function listRemovalEdits({ stack, transport }: Session, raw: RawSettings, servers: readonly string[]): Edit[] {
  const { names } = transport;
  const unknown = servers.find((server) => !names.includes(server));
  if (unknown !== undefined) throw createUnknownServerError(transport, unknown);
  if (names.length - servers.length !== remainingCount) {
    throw new Error(
      `${stack.name} has ${names.length} servers, and fewer cannot survive a failure. Use \`replace\` instead`,
    );
  }

  const { skip } = stack.settings.gate;
  const keptSkip = skip.filter((name) => !servers.includes(name));
  const skipEdits = keptSkip.length < skip.length ? [createSkipEdit(raw, keptSkip)] : [];

  if (stack.settings.servers?.platform === "kubernetes") {
    const last = names.slice(remainingCount);
    if (!last.every((name) => servers.includes(name))) {
      throw new Error(`a StatefulSet can remove only its last pods: ${last.join(" and ")}`);
    }
    return [{ path: ["servers", "count"], value: remainingCount }, ...skipEdits];
  }

  // From the end, so that the other index stays valid.
  const indexes = servers.map((server) => names.indexOf(server)).sort((a, b) => b - a);
  return [...indexes.map((index): Edit => ({ path: ["servers", "nodes", index], value: undefined })), ...skipEdits];
}

/** The settings list neither server. That is an interrupted removal only if the cluster or the state remembers them. */
async function assertRemovalStarted(
  { stack, transport }: Session,
  [{ deployer }]: Targets,
  membership: Membership,
  servers: readonly string[],
): Promise<void> {
  const resourceNames = await deployer.listResourceNames();

  for (const server of servers) {
    if (isAlive(membership, server)) {
      throw new Error(
        `${server} is running, but ${getFileName(stack)} no longer lists it. Undo that edit and try again: ` +
          "this command makes it once the servers have left",
      );
    }

    const isMember = membership.members.some(({ Name }) => Name === server);
    const hasResource = resourceNames.some((name) => name.endsWith(`-${server}`) || name.endsWith(`-${server}-cert`));
    if (!isMember && !hasResource) throw createUnknownServerError(transport, server);
  }
}

function createLeaveStep(session: Session, errorTitle: string, servers: readonly string[]): Step {
  return {
    title: `Take ${servers.join(" and ")} out of the cluster`,
    actions: [
      "stop Consul and remove the server from Raft, one at a time",
      `set autopilot's min_quorum to ${remainingCount}`,
    ],
    run: async (signal) => {
      const { transport } = session;
      const gate = createGate(session, signal);

      for (const server of servers) {
        await gate.waitUntilNotNeeded(errorTitle, servers);
        if (transport.names.includes(server)) await stopForDeletion(session, server);
        await evictServer(session, server, signal);
      }

      await gate.waitUntilUnblocked(errorTitle, undefined, async () => {
        const hosts = gate.filterActiveHosts(await transport.list(), ...servers);
        await runOnAnyHost(transport, hosts, [{ script: "instance/autopilot.sh", args: [String(remainingCount)] }]);
        return { reasons: [] };
      });
    },
  };
}

function createUnprotectStep([{ stack, deployer }]: Targets, servers: readonly string[]): Step {
  return {
    title: "Unprotect their instances and data disks",
    actions: [],
    run: () => deployer.unprotect(servers.flatMap((server) => listProtectedUrns(stack, server))),
  };
}

function createDeployStep(
  remaining: Session,
  targets: Targets,
  servers: readonly string[],
  edits: readonly Edit[],
): Step {
  const [{ stack }] = targets;
  const isEcs = stack.settings.servers?.platform === "ecs";

  return {
    title: isEcs ? "Delete their instances and data disks" : "Deploy the remaining servers",
    actions: [...formatFileEdits(stack, edits), `deploy ${formatTargets(targets)}`],
    run: async (signal) => {
      if (edits.length > 0) editStackFile(stack.name, edits);
      if (isEcs) await createUnprotectStep(targets, servers).run(signal);

      for (const { deployer } of targets) await deployer.up({ signal });
      await createGate(remaining, signal).waitUntilHealthy("not all remaining servers are healthy");
    },
  };
}
