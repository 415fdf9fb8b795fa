import { isDeepStrictEqual } from "util";
import { Deployment, openServersDeployment } from "../../deployment/deployment";
import { createDeployStep } from "../../operation/deploy-step";
import { assertEditable } from "../../operation/editable";
import type { Plan, Step } from "../../operation/steps";
import {
  assertDeployed,
  formatFileEdits,
  formatTargets,
  getFileName,
  openTarget,
  openTargets,
  DeployTargets,
} from "../../operation/targets";
import { editStackFile, formatEdit } from "../../project/edit-stack-file";
import { readStackFile } from "../../project/stack-file";
import { inspectAppToken } from "./app-token";
import { inspectAppTokens } from "./app-tokens";
import { inspectManagementToken } from "./management-token";
import { isNewRotation, Phase, Rotation } from "./phases";
import { assertServerPodsHealthy } from "./server-pods";
import { inspectClusterCredential, RotateRequest, Subject } from "./subject";

/** The clusters that a rotation locks. */
export async function findClusters(
  selected: Deployment,
  { credential, appName, step }: RotateRequest,
): Promise<Deployment[]> {
  // --step changes only a file. For a ConsulCluster, the command only prints the edits.
  if (step || selected.component !== undefined) return [];

  // The stack of an application rotates its token without the servers' stack, which may be in another project.
  return [credential === "app-tokens" || hasApp(selected, appName) ? selected : await openServersDeployment(selected)];
}

function hasApp({ settings: { apps = [] } }: Deployment, appName: string | undefined): boolean {
  return apps.some(({ name }) => name === appName);
}

/** Works out the steps that remain of a rotation. Changes nothing. */
export async function planRotation(selected: Deployment, request: RotateRequest): Promise<Plan> {
  if (request.credential === "app-tokens") return planAppTokens(selected, request);
  return planSubject(await inspect(selected, request.credential, request), request);
}

async function planAppTokens(selected: Deployment, request: RotateRequest): Promise<Plan> {
  const { serversStack } = selected.settings;
  const targets = serversStack === undefined ? await openTargets(selected, selected) : [await openTarget(selected)];
  const subjects = await inspectAppTokens(targets, request.step ?? false);

  const plans: Plan[] = [];
  for (const subject of subjects) plans.push(await planSubject(subject, request));

  const conclusions = plans.map(({ conclusion }) => conclusion);
  if (!subjects.every(({ rotation }) => isNewRotation(rotation))) {
    conclusions.push("This run started no rotation. One with no rotation under way replaces every token.");
  }
  if (serversStack !== undefined) conclusions.push(`To include other agent stacks, use --stack ${serversStack}.`);

  return {
    title: plans.map(({ title }) => title).join("\n"),
    steps: plans.flatMap(({ steps }) => steps),
    conclusion: conclusions.join("\n"),
  };
}

function formatGeneration({ generation }: Rotation, separator: string): string {
  return generation === undefined ? "" : `${separator}to generation ${generation}`;
}

async function planSubject(subject: Subject, request: RotateRequest): Promise<Plan> {
  const isNew = isNewRotation(subject.rotation);
  const title = `${isNew ? "Rotate" : "Resume the rotation of"} ${subject.name}${formatGeneration(subject.rotation, ", ")}`;

  const [{ deployment }] = subject.targets;
  if (deployment.component !== undefined) return { title, steps: [], conclusion: describeProgramEdits(subject) };

  const edits = subject.rotation.phases.flatMap((phase) => phase.edits);
  assertEditable(deployment, edits, `. Or edit the settings where they are:\n${formatManualPhases(subject)}`);
  if (request.step) return { title, ...(await planNextEdit(subject)) };

  if (isNew) {
    if (!request.credential.startsWith("app-token")) await assertServerPodsHealthy(deployment);
    await assertDeployed(subject.targets);
  }
  return { title, ...planAllPhases(subject, isNew) };
}

async function inspect(
  deployment: Deployment,
  credential: Exclude<RotateRequest["credential"], "app-tokens">,
  { appName = "", step = false }: RotateRequest,
): Promise<Subject> {
  if (hasApp(deployment, appName)) return inspectAppToken(appName, [await openTarget(deployment)], step);

  const servers = await openServersDeployment(deployment);
  const targets = await openTargets(servers, deployment);
  if (credential === "app-token") return inspectAppToken(appName, targets, step);

  if (servers.settings.servers?.platform === "existing") {
    throw new Error(`${servers.name} uses existing servers, whose credentials it does not manage`);
  }
  if (credential === "management-token") return inspectManagementToken(targets);
  return inspectClusterCredential(credential, targets);
}

function planAllPhases(subject: Subject, isNew: boolean): Omit<Plan, "title"> {
  const { name, rotation, targets, switchClients, finish, note } = subject;
  const steps = createPhaseSteps(rotation.phases, targets);

  if (switchClients !== undefined) {
    if ("run" in switchClients) steps.splice(-1, 0, switchClients);
    else if (isNew) {
      const conclusion = `Both tokens are valid now. ${switchClients.instruction}, then run this command again.`;
      return { steps: steps.slice(0, -1), conclusion };
    }
  }
  if (finish !== undefined) steps.push(finish);

  const conclusion = `Rotated ${name}${formatGeneration(rotation, " ")}. Commit ${getFileName(targets[0].deployment)}.`;
  return { steps, conclusion: note === undefined ? conclusion : `${conclusion}\n${note}` };
}

/** The edits of a phase build on those before it. On a file that was reverted meanwhile, they would undo the rotation. */
function createPhaseSteps(phases: readonly Phase[], targets: DeployTargets): Step[] {
  const [{ deployment }] = targets;
  let expected = readStackFile(deployment.name);

  const assertFileUnchanged = (): void => {
    if (isDeepStrictEqual(readStackFile(deployment.name), expected)) return;
    throw new Error(`${getFileName(deployment)} was changed during the rotation, and was not deployed`);
  };
  const rememberFile = (): void => {
    expected = readStackFile(deployment.name);
  };

  return phases.map((phase) =>
    createDeployStep({
      title: phase.title,
      targets,
      edits: phase.edits,
      notes: formatWarnings(phase),
      check: assertFileUnchanged,
      prepare: rememberFile,
    }),
  );
}

function formatWarnings({ warnings = [] }: Phase): string[] {
  return warnings.map((warning) => `warning: ${warning}`);
}

/** For --step. The previous edit must have been deployed to every stack. */
async function planNextEdit(subject: Subject): Promise<Omit<Plan, "title">> {
  const { rotation, targets } = subject;
  const [{ deployment }] = targets;
  const phase = rotation.phases.find(({ edits }) => edits.length > 0);
  if (phase === undefined) return { steps: [], conclusion: `No edit remains. ${describeDeployment(subject, true)}` };

  await assertDeployed(targets);

  const step: Step = {
    title: phase.title,
    actions: [...formatFileEdits(deployment, phase.edits), ...formatWarnings(phase)],
    run: () => {
      editStackFile(deployment.name, phase.edits);
      return Promise.resolve();
    },
  };
  const isLast = phase === rotation.phases.at(-1);
  const next = isLast ? "That completes the rotation." : "Then run this command again.";
  return {
    steps: [step],
    conclusion: `Edited ${getFileName(deployment)}. ${describeDeployment(subject, isLast)} ${next}`,
  };
}

/** The settings of a `ConsulCluster` are code, which only its author can edit. */
function describeProgramEdits(subject: Subject): string {
  const { component } = subject.targets[0].deployment;
  const header = `Nothing was changed: the settings are arguments of the ConsulCluster ${component}.`;
  return `${header} Edit your program:\n${formatManualPhases(subject)}`;
}

function formatManualPhases(subject: Subject): string {
  const { rotation } = subject;
  const lines = rotation.phases.flatMap((phase, index) => [
    `  ${index + 1}. ${phase.title}`,
    ...phase.edits.map((edit) => `       ${formatEdit(edit)}`),
    `       ${describeDeployment(subject, phase === rotation.phases.at(-1))}`,
    ...formatWarnings(phase).map((warning) => `       ${warning}`),
  ]);
  return lines.join("\n");
}

function describeDeployment({ targets, switchClients, finish }: Subject, isLastPhase: boolean): string {
  const [first, ...others] = targets;
  const order = isLastPhase && finish !== undefined && others.length > 0 ? [...targets, first] : targets;

  const deploy = `Deploy ${formatTargets(order)}.`;
  if (switchClients === undefined || !("instruction" in switchClients)) return deploy;

  const { instruction } = switchClients;
  return isLastPhase ? `${instruction}, if you have not yet. ${deploy}` : `${deploy} ${instruction}.`;
}
