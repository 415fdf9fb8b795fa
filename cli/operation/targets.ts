import { describeReverts, findReverts } from "../deployment/generations";
import { formatDeployHint } from "../deployment/hints";
import { readAgentStacks } from "../deployment/servers-stack";
import type { Stack } from "../deployment/stack";
import { showProgress } from "../framework/output";
import { Edit, formatEdit } from "../project/edit-stack-file";
import { createDeployer } from "./create-deployer";
import type { Deployer } from "./deployer";

/** A stack that an operation deploys. */
export interface Target {
  readonly stack: Stack;
  readonly deployer: Deployer;
}

/** In the order of deployment. The first one has the settings. */
export type Targets = readonly [Target, ...Target[]];

/** @throws if deploying the stack would undo a rotation */
export async function openTarget(stack: Stack): Promise<Target> {
  assertNotReverted(stack);
  return { stack, deployer: await createDeployer(stack, (line) => showProgress(`  ${stack.name}: ${line}`, true)) };
}

function assertNotReverted(stack: Stack): void {
  const reverts = findReverts(stack.settings, stack.generations);
  if (reverts.length === 0) return;

  const message = describeReverts(stack.name, reverts);
  if (!reverts.every(({ isRollback }) => isRollback)) throw new Error(message);

  throw new Error(`${message}. To roll back instead, ${formatDeployHint(stack)}`);
}

/**
 * Opens the stack of the servers, then the stacks of their agents.
 * @param selected the stack that the user named, which is one of those
 */
export async function openTargets(servers: Stack, selected: Stack): Promise<Targets> {
  const agents = servers.directory === undefined ? await readAgentStacks(servers) : [];
  // A program of the user's own has no stack file in which to find it.
  if (selected !== servers && !agents.some(({ name }) => name === selected.name)) agents.push(selected);

  return [await openTarget(servers), ...(await Promise.all(agents.map(openTarget)))];
}

/** An operation deploys whole stacks, which must not carry along a change that nobody has reviewed. */
export async function assertDeployed(targets: Targets): Promise<void> {
  for (const { stack, deployer } of targets) {
    showProgress(`previewing ${stack.name}`, true);
    if (!(await deployer.hasChanges())) continue;

    throw new Error(
      `${stack.name} has changes that are not deployed: ${formatDeployHint(stack)}, or revert them. Then try again`,
    );
  }
  showProgress("", true);
}

/** Such as "prod-servers, then prod-agents". */
export function formatTargets(targets: readonly Target[]): string {
  return targets.map(({ stack }) => stack.name).join(", then ");
}

export function formatFileEdits(stack: Stack, edits: readonly Edit[]): string[] {
  return edits.map((edit) => `${getFileName(stack)}: ${formatEdit(edit)}`);
}

export function getFileName({ name }: Stack): string {
  return `Pulumi.${name}.yaml`;
}
