// The user gives an application outside Kubernetes its new token between two runs. The state does not show whether the
// first run got as far as saying so, and the second run revokes the old token. So the stack file has a key from the
// first run's update until its end.

import { formatFileEdits } from "../../operation/targets";
import type { Plan, Step } from "../../operation/steps";
import { Edit, editStackFile } from "../../project/edit-stack-file";
import { handOverKey } from "../../project/stack-file";
import { isNewRotation } from "./phases";
import type { Subject } from "./subject";

export const beginHandOver: Edit = { path: [handOverKey], value: "pending" };

/** Whether this run stops before the last phase, until the user has given the clients their new token. */
export function waitsForClients({ rotation, switchClients, isIssued = true }: Subject): boolean {
  const isManual = switchClients !== undefined && "instruction" in switchClients;
  return isManual && (isNewRotation(rotation) || !isIssued);
}

/** Whether this run leaves an old token valid, and ends with instructions. */
export function needsHandOver(subject: Subject): boolean {
  return subject.isPartial ?? waitsForClients(subject);
}

/** Adds the last step, after which the runner prints the instructions. */
export function endWithHandOver(plan: Plan, subjects: readonly Subject[]): Plan {
  const stacks = subjects.filter(needsHandOver).map(({ targets: [{ deployment }] }) => deployment);
  if (stacks.length === 0 || plan.steps.length === 0) return plan;

  const edits: Edit[] = [{ path: [handOverKey], value: undefined }];
  const step: Step = {
    title: "Allow the next run to revoke the old tokens",
    actions: stacks.flatMap((stack) => formatFileEdits(stack, edits)),
    run: () => {
      for (const { name } of stacks) editStackFile(name, edits);
      return Promise.resolve();
    },
  };
  return { ...plan, steps: [...plan.steps, step] };
}
