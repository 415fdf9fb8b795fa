// Syncs a stack's folders to Consul: plans one step per item, checks the plan, and applies it. Drift is detected with
// the ledger.

import { ConsulClient, ConsulError, isTransient } from "../consul/api/client";
import { escapeControlCharacters, shellQuote } from "../util/escape";
import { formatCommand } from "../util/hints";
import { ApplyOptions, applySteps, dependsOnOtherEntry, WriteResult } from "./apply";
import type { DesiredState } from "./desired";
import { formatChanges, formatFileWarnings, formatList, formatResult, toChange } from "./format";
import { checkDefects, checkDeletions, checkKeyNames, listNewFileWarnings, PlanRejectedError } from "./guards";
import { maskKnownSecrets } from "./mask";
import { compareItems, idOf, ItemRef, pathOf } from "../consul/kinds/model";
import { Observation, observe, ObserveOptions } from "./observe";
import { PlanOptions, planSteps } from "./plan";
import { retryTransient } from "../consul/api/retry";
import { isWrite, Step } from "./step";

export interface SyncOptions extends ObserveOptions, PlanOptions, Pick<ApplyOptions, "tokens"> {
  /** Receives the first plan before anything is written, and can reject it by throwing. */
  readonly review?: ((steps: readonly Step[]) => void) | undefined;
  /** Called before each attempt that writes items, and can prevent it by throwing. */
  readonly beforeWrite?: () => Promise<void>;
  readonly progress?: (message: string) => void;
}

export interface SyncResult {
  /** Items that were created, updated or deleted. */
  readonly written: readonly Step[];
  /** Items that are no longer declared and were not deleted, each with its reason. */
  readonly kept: readonly Step[];
}

export interface Plan extends Observation {
  readonly steps: readonly Step[];
}

/** Plans all folders of a stack against the live state. Writes nothing. */
export async function planSync(client: ConsulClient, desired: DesiredState, options: SyncOptions = {}): Promise<Plan> {
  const observation = await observe(client, desired, options);
  return { ...observation, steps: planSteps(desired, observation.items, observation.ledger.records, options) };
}

/**
 * Makes Consul match the desired state. `pulumi up`, `npm start` and `contents push` all run this.
 * @throws PlanRejectedError on a conflict, a mass deletion, an invalid key or an item that would not work
 */
export async function sync(
  client: ConsulClient,
  desired: DesiredState,
  options: SyncOptions = {},
): Promise<SyncResult> {
  const written = new Map<string, Step>();
  const kept = new Map<string, Step>();
  let attempts = 0;

  async function attempt(): Promise<void> {
    const plan = await planSync(client, desired, { ...options, includesPushed: !options.force });
    if (attempts++ === 0) options.review?.(plan.steps);
    checkPlan(desired, plan, options);

    // Conflicts were rejected above, so any other reason says why an item is not deleted.
    for (const step of plan.steps) if (step.reason !== undefined && step.action !== "keep") kept.set(idOf(step), step);

    if (plan.steps.some(isWrite)) await options.beforeWrite?.();

    const writtenBefore = written.size;
    const total = writtenBefore + plan.steps.filter(isWrite).length;
    const onWritten = (steps: readonly Step[]): void => {
      for (const step of steps) written.set(idOf(step), step);
      options.progress?.(`${written.size} of ${total} changes written`);
    };
    const failures = await applySteps(client.send, desired, plan.ledger, plan.steps, { ...options, onWritten });
    if (failures.length === 0) return;

    // A config entry may have been rejected only because of another one, which is now written.
    if (written.size > writtenBefore) return attempt();

    const transient = failures.map(({ response }) => new ConsulError(response)).find(isTransient);
    throw transient ?? new Error(describeFailures(desired, failures, [...written.values()]));
  }

  await retryTransient(attempt);
  return { written: [...written.values()].sort(compareItems), kept: [...kept.values()] };
}

/** @throws PlanRejectedError, as `sync` does */
export function checkPlan(desired: DesiredState, { steps, managed }: Plan, { named = [] }: SyncOptions): void {
  const namedIds = new Set(named.map(idOf));
  checkKeyNames(steps.filter(({ action }) => action === "create"));
  checkDefects(desired, steps.filter(isWrite));
  checkDeletions(
    desired,
    managed,
    steps.filter((step) => step.action === "delete" && !namedIds.has(idOf(step))),
  );

  const conflicts = steps.filter(({ action }) => action === "conflict");
  const [first] = conflicts;
  if (!first) return;

  throw new PlanRejectedError(
    [
      "the sync stopped because it would overwrite values that it did not write (- in Consul, + in the folder):",
      formatChanges(conflicts.map(toChange), desired.secrets),
      "Resolve each conflict, then run the sync again:",
      ...formatChoices(desired, first),
    ].join("\n"),
  );
}

/** The warnings about a plan, none of which stops it. They have no values. */
export function formatWarnings(desired: DesiredState, steps: readonly Step[]): string[] {
  const created = steps.filter(({ action }) => action === "create");
  const warnings = formatFileWarnings(listNewFileWarnings(desired, created));

  const hotfixes = steps.filter(({ action }) => action === "keep");
  const [first] = hotfixes;
  if (!first) return warnings;

  const lines = [
    "these items stay as they are in Consul, because their files have not changed:",
    formatList(hotfixes.map((step) => `${pathOf(step)}: ${step.reason}`)),
    "A change to one of those files would stop the sync. Commit what was pushed, and resolve the others:",
    `  show the difference:     ${formatAction(desired, "diff", first)}`,
    ...formatChoices(desired, first),
  ];
  return [...warnings, lines.join("\n")];
}

function formatAction({ stack, reference = stack }: DesiredState, action: string, item: ItemRef): string {
  return formatCommand("contents", `${action} ${reference} ${escapeControlCharacters(shellQuote(pathOf(item)), "")}`);
}

function formatChoices(desired: DesiredState, step: Step): string[] {
  const push = formatAction(desired, "push", step);
  let keep = `${formatAction(desired, "pull", step)} --overwrite`;
  if (!step.live) keep = "remove its file";
  // `pull` never writes a secret to a file.
  else if (toChange(step).secret) keep = `copy the change into its file or secret, then run ${push}`;

  return [
    `  keep Consul's value:     ${keep}`,
    ...(step.collision?.canForce === false ? [] : [`  use the folder's value:  ${push}`]),
    "  stop managing it:        add its path to the folder's .consulignore",
  ];
}

function describeFailures(
  { secrets }: DesiredState,
  failures: readonly WriteResult[],
  written: readonly Step[],
): string {
  const lines = failures.map(({ steps, response }) => {
    const [first = "", ...more] = steps.map((step) => step.declared?.file ?? pathOf(step));
    const subject = more.length === 0 ? first : `${first} and ${more.length} more`;
    // Consul quotes invalid values in its errors.
    const message = maskKnownSecrets(response.text.trim(), secrets);
    return `${subject}: ${response.status} ${message.length > 500 ? `${message.slice(0, 500)} ...` : message}`;
  });
  const hint =
    "Consul validates entries one at a time. If they depend on each other, add, switch and remove in separate syncs.";
  return [
    "Consul rejected:",
    formatList(lines, 10),
    `Applied before that: ${formatResult(written, [])}`,
    "Fix or revert the folder and sync again.",
    ...(failures.some(dependsOnOtherEntry) ? [hint] : []),
  ].join("\n");
}
