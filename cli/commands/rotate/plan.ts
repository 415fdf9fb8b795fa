import { isDeepStrictEqual } from "util";
import { readServersStack } from "../../deployment/servers-stack";
import { readStack, Stack } from "../../deployment/stack";
import type { Plan, Step } from "../../operation/steps";
import {
  assertDeployed,
  formatFileEdits,
  formatTargets,
  getFileName,
  openTarget,
  openTargets,
  Targets,
} from "../../operation/targets";
import { Edit, editStackFile, formatEdit } from "../../project/edit-stack-file";
import { readStackFile } from "../../project/stack-file";
import { inspectAppToken } from "./app-token";
import { inspectManagementToken } from "./management-token";
import type { Credential, Phase } from "./phases";
import { assertServerPodsHealthy } from "./server-pods";
import { inspectClusterCredential, RotateOptions, Subject } from "./subject";

/**
 * Works out the steps that remain of a rotation. Changes nothing.
 * @param appName only for `app-token`
 */
export async function planRotation(
  stackName: string,
  credential: Credential,
  appName: string,
  options: RotateOptions,
): Promise<Plan> {
  const subject = await inspect(await readStack(stackName, options), credential, appName, options);
  const isNew = subject.rotation.phases[0]?.edits.length !== 0;
  const title = `${isNew ? "Rotate" : "Resume the rotation of"} ${subject.name}, to generation ${subject.rotation.generation}`;

  const [{ stack }] = subject.targets;
  if (stack.component !== undefined) return { title, steps: [], conclusion: describeProgramEdits(subject) };
  if (options.step === true) return { title, ...(await planNextEdit(subject)) };

  if (isNew) {
    if (credential !== "app-token") await assertServerPodsHealthy(stack, options);
    await assertDeployed(subject.targets);
  }
  return { title, ...planAllPhases(subject, isNew) };
}

async function inspect(stack: Stack, credential: Credential, name: string, options: RotateOptions): Promise<Subject> {
  const hasApp = stack.settings.apps?.some((app) => app.name === name) === true;
  if (credential === "app-token" && hasApp) return inspectAppToken(name, [await openTarget(stack)], options);

  const servers = await readServersStack(stack);
  const targets = await openTargets(servers, stack);
  if (credential === "app-token") return inspectAppToken(name, targets, options);

  if (servers.settings.servers?.platform === "existing") {
    throw new Error(`${servers.name} uses existing servers, whose credentials it does not manage`);
  }
  if (credential === "management-token") return inspectManagementToken(targets, options);
  return inspectClusterCredential(credential, targets, options);
}

function planAllPhases(subject: Subject, isNew: boolean): Omit<Plan, "title"> {
  const { name, rotation, targets, switchClients, finish, note } = subject;
  const edit = createStackFileEditor(targets[0].stack);
  const steps = rotation.phases.map((phase) => createPhaseStep(phase, targets, edit));

  if (switchClients !== undefined && steps.length > 1) {
    if ("run" in switchClients) steps.splice(-1, 0, switchClients);
    else if (isNew) {
      const conclusion = `Both tokens are valid now. ${switchClients.instruction}, then run this command again.`;
      return { steps: steps.slice(0, -1), conclusion };
    }
  }
  if (finish !== undefined) steps.push(finish);

  const conclusion = `Rotated ${name} to generation ${rotation.generation}. Commit ${getFileName(targets[0].stack)}.`;
  return { steps, conclusion: note === undefined ? conclusion : `${conclusion}\n${note}` };
}

/** The edits of a phase build on those before it. On a file that was reverted meanwhile, they would undo the rotation. */
function createStackFileEditor(stack: Stack): (edits: readonly Edit[]) => void {
  let expected = readStackFile(stack.name);

  return (edits) => {
    if (!isDeepStrictEqual(readStackFile(stack.name), expected)) {
      throw new Error(`${getFileName(stack)} was changed during the rotation, and was not deployed`);
    }
    if (edits.length > 0) editStackFile(stack.name, edits);
    expected = readStackFile(stack.name);
  };
}

function createPhaseStep(phase: Phase, targets: Targets, edit: (edits: readonly Edit[]) => void): Step {
  const [{ stack }] = targets;

  return {
    title: phase.title,
    actions: [...formatFileEdits(stack, phase.edits), `deploy ${formatTargets(targets)}`, ...formatWarnings(phase)],
    run: async (signal) => {
      edit(phase.edits);
      for (const { deployer } of targets) await deployer.up({ signal });
    },
  };
}

function formatWarnings({ warnings = [] }: Phase): string[] {
  return warnings.map((warning) => `warning: ${warning}`);
}

/** For --step. The previous edit must have been deployed to every stack. */
async function planNextEdit(subject: Subject): Promise<Omit<Plan, "title">> {
  const { rotation, targets } = subject;
  const [{ stack }] = targets;
  const phase = rotation.phases.find(({ edits }) => edits.length > 0);
  if (phase === undefined) return { steps: [], conclusion: `No edit remains. ${describeDeployment(subject, true)}` };

  await assertDeployed(targets);

  const step: Step = {
    title: phase.title,
    actions: [...formatFileEdits(stack, phase.edits), ...formatWarnings(phase)],
    run: () => {
      editStackFile(stack.name, phase.edits);
      return Promise.resolve();
    },
  };
  const isLast = phase === rotation.phases.at(-1);
  const next = isLast ? "That completes the rotation." : "Then run this command again.";
  return {
    steps: [step],
    conclusion: `Edited ${getFileName(stack)}. ${describeDeployment(subject, isLast)} ${next}`,
  };
}

/** The settings of a `ConsulCluster` are code, which only its author can edit. */
function describeProgramEdits(subject: Subject): string {
  const { rotation, targets } = subject;
  const lines = rotation.phases.flatMap((phase, index) => [
    `  ${index + 1}. ${phase.title}`,
    ...phase.edits.map((edit) => `       ${formatEdit(edit)}`),
    `       ${describeDeployment(subject, phase === rotation.phases.at(-1))}`,
    ...formatWarnings(phase).map((warning) => `       ${warning}`),
  ]);

  const header = `Nothing was changed: the settings are arguments of the ConsulCluster ${targets[0].stack.component}.`;
  return [`${header} Edit your program:`, ...lines].join("\n");
}

function describeDeployment({ targets, switchClients, finish }: Subject, isLastPhase: boolean): string {
  const [first, ...others] = targets;
  const order = isLastPhase && finish !== undefined && others.length > 0 ? [...targets, first] : targets;

  const deploy = `Deploy ${formatTargets(order)}.`;
  return !isLastPhase && switchClients !== undefined && "instruction" in switchClients
    ? `${deploy} ${switchClients.instruction}.`
    : deploy;
}
