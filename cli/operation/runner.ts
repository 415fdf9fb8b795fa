// Runs every command that changes a cluster: shows its plan, asks, takes the lock, plans again, and runs the steps.

import {
  holdIfAvailable,
  LockedError,
  LockUnavailableError,
  OperationLock,
} from "../../lib/consul/lock/operation-lock";
import { retryTransient } from "../../lib/consul/api/retry";
import { formatCommand } from "../../lib/util/hints";
import { formatStackOptions } from "../deployment/hints";
import type { Deployment } from "../deployment/deployment";
import { NoLeaderError, requireLeader, watchLeader } from "../deployment/leader";
import { throwAsUsageError, UsageError } from "../framework/command";
import { decideOnPlan, PlanOptions } from "../framework/confirm";
import { formatOutput, showProgress } from "../framework/output";
import { abandonOnAbort, interruptedExitCode, waitForInterrupt } from "../framework/signals";
import { createClusterLock } from "./cluster-lock";
import { addWarnings, formatPlan, Plan, PlanStatus, OperationReport } from "./steps";

export interface Operation {
  /** Shown to other operators as the holder's activity, such as "server replace consul-2". */
  readonly name: string;
  /**
   * The clusters to lock: one, or two for `peer`. Each deployment has the servers, or agents that reach the servers.
   */
  readonly clusters: readonly Deployment[];
  /**
   * Whether the operation can repair a cluster that has no leader. It then runs without the lock for as long as the
   * cluster cannot store the lock.
   */
  readonly repairs?: boolean;
  /**
   * What to print if the command is interrupted before it has a plan. Only for a command that prints a report of its
   * own in place of the runner's list of steps.
   */
  readonly interrupted?: OperationReport;
  /**
   * Computes the plan, and changes nothing. It is called before the confirmation and again under the lock. With --yes,
   * it is called only under the lock.
   */
  plan(context: PlanContext): Promise<Plan>;
}

export interface PlanContext {
  readonly signal: AbortSignal;
  /** Undefined in a plan that is only shown. */
  readonly lock: OperationLock | undefined;
}

export interface RunOptions extends PlanOptions {
  readonly json?: boolean | undefined;
}

/** One run of an operation. */
interface Run {
  readonly operation: Operation;
  readonly options: RunOptions;
  readonly write: (text: string) => void;
  readonly interrupted: AbortSignal;
  /** The latest plan. */
  plan: Plan;
}

const resumeHint = "Run the same command again to resume.";

/**
 * A plan without steps is reported as "done" without a question.
 * @returns the exit code
 * @throws UsageError if the lock cannot be taken or the plan has changed, and any error of `plan` or of a step
 */
export async function runOperation(
  operation: Operation,
  options: RunOptions,
  write: (text: string) => void,
): Promise<number> {
  const startedAt = Date.now();
  const finished = new AbortController();
  const interrupted = watchForInterrupt(finished.signal);
  const unplanned = { title: operation.name, steps: [], conclusion: "" };
  const run: Run = { operation, options, write, interrupted, plan: unplanned };

  let status: PlanStatus;
  try {
    status = await confirmAndApply(run);
  } catch (error) {
    if (!interrupted.aborted) throw error;
    status = "interrupted";
  } finally {
    // Keep the signal listeners after an interrupt, because npm delivers one Ctrl-C twice.
    if (!interrupted.aborted) finished.abort();
  }

  const ownReport = run.plan === unplanned ? operation.interrupted : run.plan.output?.report(status);
  const { exitCode, lines, json } = ownReport ?? createReport(run.plan, status, startedAt);
  const printed = options.json && json !== undefined ? [JSON.stringify(json, null, 2)] : lines;
  showProgress("", true);
  if (printed.length > 0) write(formatOutput(printed));
  return exitCode;
}

async function confirmAndApply(run: Run): Promise<PlanStatus> {
  const { operation, options, interrupted } = run;
  if (options.yes && !options.dryRun) return applyUnderLock(run, undefined);

  run.plan = await abandonOnAbort(interrupted, () => operation.plan({ signal: interrupted, lock: undefined }));
  showPlan(run);

  const { steps, output } = run.plan;
  const isHarmless = steps.length === 0 || (output !== undefined && output.question === undefined);
  const decide = () => decideOnPlan(output?.question ?? "Continue?", { ...options, yes: isHarmless });
  const decision = await abandonOnAbort(interrupted, decide);
  if (decision !== "approved") return decision;

  return steps.length === 0 ? "done" : applyUnderLock(run, run.plan);
}

/** @param confirmed the plan that the user has seen, unless --yes approves any */
async function applyUnderLock(run: Run, confirmed: Plan | undefined): Promise<PlanStatus> {
  const { operation, interrupted } = run;
  const ended = new AbortController();
  const stopped = AbortSignal.any([interrupted, ended.signal]);
  const lock = openLock(operation, stopped);
  const signal = AbortSignal.any([interrupted, lock.lost]);

  try {
    await abandonOnAbort(interrupted, () => requireLeaders(operation, takeLock(operation, lock, stopped)));

    run.plan = await abandonOnAbort(signal, () => operation.plan({ signal, lock }));
    if (confirmed === undefined) showPlan(run);
    else assertUnchanged(confirmed, run.plan);

    await runSteps(run, lock, signal);
    run.plan = addWarnings(run.plan, (await run.plan.listFinalWarnings?.()) ?? []);
    return "done";
  } finally {
    ended.abort();
    await lock.release();
  }
}

function openLock({ clusters, name, repairs }: Operation, signal: AbortSignal): OperationLock {
  try {
    return createClusterLock(clusters, { activity: name, isRepair: repairs, signal });
  } catch (error) {
    throwAsUsageError(error);
  }
}

async function requireLeaders({ clusters, repairs }: Operation, locking: Promise<void>): Promise<void> {
  if (repairs) return locking;

  const watching = clusters.map((cluster) => requireLeader(watchLeader(cluster), () => locking));
  await Promise.all([locking, ...watching]).catch((cause: unknown) => {
    throw cause instanceof NoLeaderError ? new UsageError(`${cause.message}. Nothing was changed`, { cause }) : cause;
  });
}

async function takeLock(operation: Operation, lock: OperationLock, signal: AbortSignal): Promise<void> {
  const obstacle = await holdIfAvailable(lock).catch(throwAsUsageError);
  if (obstacle === undefined) return;
  if (operation.repairs) {
    showProgress(`continuing without the lock until the cluster can store it: ${obstacle}`);
    return;
  }

  // The cluster cannot store the lock. Planning lets the command throw its own, more specific error. If it throws none,
  // the cause may be an election, so the lock is worth a retry.
  await operation.plan({ signal, lock: undefined });

  const hold = () =>
    lock.hold().catch((error: unknown) => {
      throw error instanceof LockUnavailableError ? error.cause : error;
    });
  await retryTransient(hold, signal).catch((cause: unknown) => {
    if (cause instanceof LockedError) throwAsUsageError(cause);

    const { message } = cause as Error;
    const commands = operation.clusters.map((cluster) => `\`${formatCommand("status", formatStackOptions(cluster))}\``);
    throw new UsageError(`cannot take the lock: ${message}. Nothing was changed. Check ${commands.join(" and ")}`, {
      cause,
    });
  });
}

function assertUnchanged(confirmed: Plan, current: Plan): void {
  const identify = ({ fingerprint, title, steps }: Plan): string =>
    fingerprint ?? JSON.stringify([title, steps.map((step) => [step.title, step.actions])]);
  if (identify(confirmed) === identify(current)) return;

  throw new UsageError(
    "the plan has changed since it was shown. Nothing was changed. Run the command again to review the new plan",
  );
}

function showPlan({ plan, options, write }: Run): void {
  const lines = plan.output?.preview ?? [formatPlan(plan)];
  if (lines.length === 0) return;

  const isResult = !options.json && (plan.output === undefined || options.dryRun === true);
  if (isResult) write(formatOutput(lines));
  else showProgress(lines.join("\n"));
}

async function runSteps({ plan }: Run, lock: OperationLock, signal: AbortSignal): Promise<void> {
  const { steps, output } = plan;

  try {
    for (const [index, step] of steps.entries()) {
      // Only a repair can be without the lock here. The repair takes the lock before the first step at which the
      // cluster can store it.
      if (index > 0) await abandonOnAbort(signal, () => holdIfAvailable(lock));
      signal.throwIfAborted();

      if (output === undefined) showProgress(`Step ${index + 1} of ${steps.length}: ${step.title}`);
      await step.run(signal, lock);
    }
  } catch (error) {
    const cause = (lock.lost.aborted ? lock.lost.reason : error) as Error;
    throw output === undefined ? new Error(`${cause.message}\n${resumeHint}`, { cause }) : cause;
  }
}

function createReport(plan: Plan, status: PlanStatus, startedAt: number): OperationReport {
  const { title, steps, conclusion, isPartial } = plan;
  const { exitCode, message } = {
    planned: { exitCode: 0, message: "Nothing was changed (--dry-run)." },
    declined: { exitCode: 1, message: "Nothing was changed." },
    interrupted: { exitCode: interruptedExitCode, message: `Interrupted. ${resumeHint}` },
    done: { exitCode: isPartial ? 1 : 0, message: conclusion },
  }[status];

  const json = {
    ok: exitCode === 0,
    status,
    title,
    steps: steps.map(({ title, actions, warnings }) => ({ title, actions, warnings })),
    message,
    seconds: Math.round((Date.now() - startedAt) / 1000),
  };
  return { exitCode, lines: [message], json };
}

function watchForInterrupt(until: AbortSignal): AbortSignal {
  const interrupted = new AbortController();

  void waitForInterrupt(until).then((signal) => {
    // Pulumi needs time to save its state, and the lock must be released.
    interrupted.abort();
    showProgress(`${signal}: stopping after the current step. Press Ctrl-C again to stop at once`);

    // One Ctrl-C arrives twice under npm, which forwards the signal that the terminal has also sent.
    setTimeout(() => process.once("SIGINT", () => process.exit(interruptedExitCode)), 1000).unref();
  });
  return interrupted.signal;
}
