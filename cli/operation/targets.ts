import { formatDocsPath } from "../../lib/util/hints";
import { createDeployment, Deployment } from "../deployment/deployment";
import { describeReverts, findReverts } from "../deployment/generations";
import { formatDeployHint, formatReference } from "../deployment/hints";
import { checkOtherAgentStacks } from "../deployment/misdirected-agents";
import { OnUnreadable, readAgentStacks } from "../deployment/servers-stack";
import type { Stack } from "../deployment/stack";
import { showProgress } from "../framework/output";
import { Edit, formatEdit } from "../project/edit-stack-file";
import { getStackFileName } from "../project/stack-file";
import { createDeployer } from "./create-deployer";
import type { Deployer } from "./deployer";

/** A stack that an operation deploys. */
export interface DeployTarget {
  readonly deployment: Deployment;
  readonly deployer: Deployer;
}

/** In the order of deployment. The first one has the settings. */
export type DeployTargets = readonly [DeployTarget, ...DeployTarget[]];

/** @throws if deploying the stack would undo a rotation */
export async function openTarget(deployment: Deployment): Promise<DeployTarget> {
  assertNotReverted(deployment);
  return {
    deployment,
    deployer: await createDeployer(deployment, (line) => showProgress(`  ${deployment.name}: ${line}`, true)),
  };
}

function assertNotReverted(deployment: Stack): void {
  const reverts = findReverts(deployment.settings, deployment.generations);
  if (reverts.length === 0) return;

  const message = describeReverts(deployment.name, reverts);
  if (!reverts.every(({ isRollback }) => isRollback)) throw new Error(message);

  throw new Error(`${message}. To roll back instead, ${formatDeployHint(deployment)}`);
}

/**
 * Opens the stack of the servers, then the stacks of their agents.
 * @param selected the stack that the user named, which is one of those
 */
export async function openTargets(
  servers: Deployment,
  selected: Deployment,
  onUnreadable?: OnUnreadable,
): Promise<DeployTargets> {
  const agentStacks = await readAgentStacks(servers, onUnreadable);
  await checkOtherAgentStacks(servers, agentStacks, onUnreadable);

  const agents = agentStacks.map((agentStack) => createDeployment(agentStack, servers.options));
  // A program of the user's own has no stack file in which to find it.
  if (selected !== servers && !agents.map(formatReference).includes(formatReference(selected))) agents.push(selected);

  return [await openTarget(servers), ...(await Promise.all(agents.map(openTarget)))];
}

/**
 * Like `openTargets`, for a change of the servers' addresses. Agents keep working until they are deployed, so a stack
 * that cannot be read must not block a repair.
 * @returns a warning for each such stack and for agents on VMs, too
 */
export async function openReadableTargets(
  servers: Deployment,
  selected: Deployment,
): Promise<{ targets: DeployTargets; warnings: string[] }> {
  const warnings: string[] = [];
  const targets = await openTargets(servers, selected, (reference, error) => {
    warnings.push(
      `${reference} is neither checked nor deployed. If it has agents of ${servers.name}, deploy it afterwards, so ` +
        `that they get the servers' addresses. Cause: ${(error as Error).message}`,
    );
  });
  if (hasVmAgents(targets)) {
    const docs = formatDocsPath("operations/vm-agents.md#update-an-agent");
    warnings.push(`agents on VMs look for the servers at their old addresses until you update them: see ${docs}`);
  }
  return { targets, warnings: warnings.sort() };
}

/** No operation updates those. */
export function hasVmAgents(targets: DeployTargets): boolean {
  return targets.some(({ deployment }) => deployment.settings.machines !== undefined);
}

/** An operation deploys whole stacks, which must not carry along a change that nobody has reviewed. */
export async function assertDeployed(targets: DeployTargets): Promise<void> {
  showProgress(`previewing ${targets.map(({ deployment }) => deployment.name).join(" and ")}`, true);
  const previews = targets.map(({ deployer }) => deployer.hasChanges());
  // Leave no preview running after an error.
  await Promise.allSettled(previews);

  for (const [index, { deployment }] of targets.entries()) {
    if (!(await previews[index])) continue;

    throw new Error(
      `${deployment.name} has changes that are not deployed: ${formatDeployHint(deployment)}, or revert them. Then try again`,
    );
  }
  showProgress("", true);
}

/** Such as "prod-servers, then prod-agents". */
export function formatTargets(targets: readonly DeployTarget[]): string {
  return targets.map(({ deployment }) => deployment.name).join(", then ");
}

export function formatFileEdits(deployment: Stack, edits: readonly Edit[]): string[] {
  return edits.map((edit) => `${getFileName(deployment)}: ${formatEdit(edit)}`);
}

export function getFileName({ name }: Stack): string {
  return getStackFileName(name);
}
