// One rotation for all entries of consul:apps. Each phase is a single update of a stack.

import { formatNames } from "../../../lib/util/names";
import { mapConcurrently } from "../../../lib/util/collections";
import type { Step } from "../../operation/steps";
import type { DeployTarget } from "../../operation/targets";
import { AppRotation, describeAppToken, listAppRotations } from "./app-token";
import { appTokenPhases, isNewRotation, Phase } from "./phases";
import type { Subject } from "./subject";

const concurrentRequests = 8;

/**
 * Returns a subject for each stack that has something to rotate. If any rotation is under way, only those count:
 * a further generation would revoke a token that pods may still use.
 */
export async function inspectAppTokens(targets: readonly DeployTarget[], step: boolean): Promise<Subject[]> {
  const all = (await Promise.all(targets.map(listAppRotations))).flat();
  if (all.length === 0) throw new Error("consul:apps has no application");

  const started = all.filter(({ rotation }) => !isNewRotation(rotation));
  const subjects: Subject[] = [];
  for (const [target, apps] of Map.groupBy(started.length > 0 ? started : all, (app) => app.target)) {
    subjects.push(await mergeApps(target, apps, step));
  }
  return subjects;
}

export async function mergeApps(target: DeployTarget, apps: readonly AppRotation[], step: boolean): Promise<Subject> {
  const subjects = await mapConcurrently(apps, concurrentRequests, (app) => describeAppToken(app, step));
  const restarts = subjects.flatMap(({ switchClients }) =>
    switchClients && "run" in switchClients ? switchClients : [],
  );
  const instruction = subjects.flatMap(listInstruction).join(".\n");

  const name = `the tokens of ${formatNames(apps.map(({ app }) => app.name))} in ${target.deployment.name}`;
  const targets = [target] as const;
  if (restarts.length === 0) {
    const rotation = { phases: mergePhases(subjects.flatMap(({ rotation }) => rotation.phases)) };
    const isIssued = subjects.every((subject) => subject.isIssued !== false);
    return { name, rotation, targets, isIssued, ...(instruction === "" ? {} : { switchClients: { instruction } }) };
  }

  // An application outside Kubernetes keeps its old token until the next run, and does not hold up the others.
  const phases = subjects.flatMap((subject) =>
    listInstruction(subject).length > 0 ? subject.rotation.phases.slice(0, -1) : subject.rotation.phases,
  );
  const note = `The old tokens of applications outside Kubernetes are still valid.\n${instruction}, then run this command again.`;
  return {
    name,
    rotation: { phases: mergePhases(phases) },
    targets,
    switchClients: mergeRestarts(restarts),
    ...(instruction === "" ? {} : { note, isPartial: true }),
  };
}

function listInstruction({ switchClients }: Subject): string[] {
  return switchClients && "instruction" in switchClients ? [switchClients.instruction] : [];
}

function mergePhases(phases: readonly Phase[]): Phase[] {
  return Object.values(appTokenPhases).flatMap((title) => {
    const parts = phases.filter((phase) => phase.title === title);
    if (parts.length === 0) return [];
    return {
      title,
      edits: parts.flatMap(({ edits }) => edits),
      warnings: parts.flatMap(({ warnings = [] }) => warnings),
    };
  });
}

/** One application at a time, so that the cluster needs no room for all their new pods at once. */
function mergeRestarts(restarts: readonly Step[]): Step {
  return {
    title: "Restart the pods that use these tokens",
    actions: restarts.flatMap(({ actions }) => actions),
    warnings: restarts.flatMap(({ warnings = [] }) => warnings),
    run: async (signal, lock) => {
      for (const restart of restarts) await restart.run(signal, lock);
    },
  };
}
