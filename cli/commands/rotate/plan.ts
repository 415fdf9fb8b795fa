import { formatDocsPath } from "../../../lib/util/hints";
import { assertContentsCanSync } from "../../deployment/contents";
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
import { targetGenerationsKey } from "../../project/stack-file";
import { inspectAll } from "./all";
import { inspectAppToken } from "./app-token";
import { inspectAppTokens } from "./app-tokens";
import type { Credential } from "./credentials";
import { warnOfForeignTokens } from "./foreign-tokens";
import { beginHandOver, endWithHandOver, needsHandOver, waitsForClients } from "./hand-over";
import { inspectManagementToken } from "./management-token";
import { isNewRotation, Phase, Rotation } from "./phases";
import { assertServerPodsHealthy } from "./server-pods";
import { StackFileWatcher, watchStackFiles } from "./stack-files";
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
  if (request.credential === "all") return planAll(await openManagedTargets(selected), request);

  const subject = await inspect(selected, request.credential, request);
  const plan = await planSubject(subject, request);
  if (request.credential === "management-token") return warnOfForeignTokens(plan, subject.targets);
  return request.step ? plan : endWithHandOver(plan, [subject]);
}

async function planAll(targets: DeployTargets, request: RotateRequest): Promise<Plan> {
  const [{ deployment }] = targets;
  const { subjects, record } = await inspectAll(targets);
  const title = `${record === undefined ? "Resume the rotation of" : "Rotate"} all credentials of ${deployment.name}`;

  if (deployment.component !== undefined) {
    const parts = subjects.map((subject) => `${formatTitle(subject)}\n${describeProgramEdits(subject)}`);
    return warnOfForeignTokens({ title, steps: [], conclusion: parts.join("\n") }, targets);
  }

  subjects.forEach(assertSubjectEditable);
  if (subjects.every(({ rotation }) => isNewRotation(rotation))) await assertCanStart(targets, request);

  const files = watchStackFiles(targets);
  const plans = subjects.map((subject) => planAllPhases(subject, files));
  const steps = plans.flatMap((plan) => plan.steps);
  const isComplete = !subjects.some(needsHandOver);

  const createRecordStep = (title: string, value: object | undefined): Step =>
    createEditStep(deployment, { title, edits: [{ path: [targetGenerationsKey], value }] }, files);
  if (record !== undefined) steps.unshift(createRecordStep("Record the new generations, to be able to resume", record));
  if (isComplete) steps.push(createRecordStep("Remove the record of the new generations", undefined));

  const lines = plans.map((plan) => plan.conclusion);
  if (record === undefined) lines.push("This run resumed an earlier one. For a leak since that began, run it again.");
  lines.push(
    isComplete
      ? `Rotated all credentials of ${deployment.name}. After a leak, there is more to do: see ${formatDocsPath("runbooks/token-leaked.md#ca-key")}`
      : "The rotation is not finished, because the old tokens of some applications are still valid.",
  );
  const plan = { title, steps, conclusion: lines.join("\n"), isPartial: !isComplete };
  return endWithHandOver(await warnOfForeignTokens(plan, targets), subjects);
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

  const plan = {
    title: plans.map(({ title }) => title).join("\n"),
    steps: plans.flatMap(({ steps }) => steps),
    conclusion: conclusions.join("\n"),
  };
  return request.step ? plan : endWithHandOver(plan, subjects);
}

function formatGeneration({ generation }: Rotation, separator: string): string {
  return generation === undefined ? "" : `${separator}to generation ${generation}`;
}

function formatTitle({ name, rotation }: Subject): string {
  return `${isNewRotation(rotation) ? "Rotate" : "Resume the rotation of"} ${name}${formatGeneration(rotation, ", ")}`;
}

async function planSubject(subject: Subject, request: RotateRequest): Promise<Plan> {
  const { rotation, targets } = subject;
  const title = formatTitle(subject);
  if (targets[0].deployment.component !== undefined) {
    return { title, steps: [], conclusion: describeProgramEdits(subject) };
  }

  assertSubjectEditable(subject);
  if (request.step) return { title, ...(await planNextEdit(subject)) };

  if (isNewRotation(rotation)) await assertCanStart(targets, request);
  return { title, ...planAllPhases(subject, watchStackFiles(targets)) };
}

function assertSubjectEditable(subject: Subject): void {
  const edits = subject.rotation.phases.flatMap((phase) => phase.edits);
  const alternative = `. Or edit the settings where they are:\n${formatManualPhases(subject)}`;
  assertEditable(subject.targets[0].deployment, edits, alternative);
}

async function assertCanStart(targets: DeployTargets, { credential }: RotateRequest): Promise<void> {
  if (!credential.startsWith("app-token")) await assertServerPodsHealthy(targets[0].deployment);
  await assertDeployed(targets);
  for (const { deployment } of targets) await assertContentsCanSync(deployment);
}

async function inspect(
  deployment: Deployment,
  credential: Exclude<Credential, "app-tokens">,
  { appName = "", step = false }: RotateRequest,
): Promise<Subject> {
  if (hasApp(deployment, appName)) return inspectAppToken(appName, [await openTarget(deployment)], step);
  if (credential === "app-token") {
    return inspectAppToken(appName, await openTargets(await openServersDeployment(deployment), deployment), step);
  }

  const targets = await openManagedTargets(deployment);
  if (credential === "management-token") return inspectManagementToken(targets);
  return inspectClusterCredential(credential, targets);
}

async function openManagedTargets(selected: Deployment): Promise<DeployTargets> {
  const servers = await openServersDeployment(selected);
  if (servers.settings.servers?.platform === "existing") {
    throw new Error(`${servers.name} uses existing servers, whose credentials it does not manage`);
  }
  return openTargets(servers, selected);
}

function planAllPhases(subject: Subject, files: StackFileWatcher): Omit<Plan, "title"> {
  const { name, rotation, targets, switchClients, finish, note } = subject;
  const [{ deployment }] = targets;
  const steps = rotation.phases.map((phase, index) =>
    createDeployStep({
      title: phase.title,
      targets,
      edits: index === 0 && needsHandOver(subject) ? [...phase.edits, beginHandOver] : phase.edits,
      notes: formatWarnings(phase),
      check: () => files.assertUnchanged(deployment),
      prepare: () => files.remember(deployment),
    }),
  );

  if (switchClients !== undefined) {
    if ("run" in switchClients) steps.splice(-1, 0, switchClients);
    else if (waitsForClients(subject)) {
      const conclusion = `Both tokens are valid now. ${switchClients.instruction}, then run this command again.`;
      return { steps: steps.slice(0, -1), conclusion };
    }
  }
  if (finish !== undefined) steps.push(finish);

  const conclusion = `Rotated ${name}${formatGeneration(rotation, " ")}. Commit ${getFileName(deployment)}.`;
  return { steps, conclusion: note === undefined ? conclusion : `${conclusion}\n${note}` };
}

/** Edits the stack file, and deploys nothing. */
function createEditStep(deployment: Deployment, phase: Phase, files: StackFileWatcher): Step {
  return {
    title: phase.title,
    actions: [...formatFileEdits(deployment, phase.edits), ...formatWarnings(phase)],
    run: () => {
      files.assertUnchanged(deployment);
      editStackFile(deployment.name, phase.edits);
      files.remember(deployment);
      return Promise.resolve();
    },
  };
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

  const step = createEditStep(deployment, phase, watchStackFiles(targets));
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
