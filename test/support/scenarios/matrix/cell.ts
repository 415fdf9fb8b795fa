import { setTimeout as sleep } from "timers/promises";
import type { Cluster } from "../../../../cli/local-cluster/supervisor";
import { withTimeout } from "../../../../lib/util/poll";
import { waitUntilHealthy } from "../../harness/health";
import { formatErrorWithCause } from "../../harness/load";
import { runScenario, Scenario } from "../runner";
import { Fault, faults } from "./faults";
import { Operation, operations } from "./operations";
import { Testbed } from "./testbed";
import type { Workload } from "./workload";

/** A cell of the matrix: one operation combined with one fault. */
export interface CellId {
  readonly operation: string;
  readonly fault: string;
}

export interface CellResult extends CellId {
  /**
   * - done: the operation completed despite the fault.
   * - stopped: it stopped without data loss, its error message gave the fix, and it completed after that fix.
   * - unfit: the fault does not apply to the operation.
   * - failed: anything else.
   * - not run: the cell cannot run on this host, or has not run yet.
   */
  readonly outcome: "done" | "stopped" | "unfit" | "failed" | "not run";
  /** The operation's error or warning, or why the cell failed or does not apply. */
  readonly said: string;
  /** The duration, excluding cluster startup. */
  readonly seconds?: number;
  /** The longest time without an acknowledged write, in seconds. */
  readonly writeGap?: number;
  /** How many reads and writes were checked for linearizability. */
  readonly history?: number;
  /** How many DNS lookups were sent. */
  readonly lookups?: number;
  readonly lookupsFailed?: number;
}

type CellStatus = Pick<CellResult, "outcome" | "said">;

/** consul:gate.waitMinutes, unless the fault overrides it. */
const defaultWaitMinutes = 2;
const stepTimeoutSeconds = 240;

/** Returns why a fault does not apply to an operation, or undefined if it does. */
export function findSkipReason({ operation, fault }: CellId): string | undefined {
  return operations[operation]?.notApplicable?.[fault];
}

/**
 * Starts a cluster, injects the fault and runs the operation. If the operation stops, repairs the fault and retries.
 * @param dir the cluster's directory
 * @param prefix the first three octets of the nodes' addresses
 * @param onCreate called with the cluster before any process starts
 */
export async function runCell(
  id: CellId,
  dir: string,
  prefix: string,
  progress: (line: string) => void,
  onCreate: (cluster: Cluster) => void,
): Promise<CellResult> {
  const operation = operations[id.operation];
  const fault = faults[id.fault];
  if (!operation || !fault) throw new Error(`unknown cell ${id.operation}/${id.fault}`);

  const skipReason = findSkipReason(id);
  if (skipReason !== undefined) return { ...id, outcome: "unfit", said: skipReason };

  progress("starting the cluster");
  const testbed = await Testbed.start(dir, prefix, { ...operation.testbedOptions, ...fault.testbedOptions }, onCreate);
  const startedAt = Date.now();

  const { measurements, violations } = await runScenario(combine(operation, fault), testbed, progress);
  const { workload, ...status } = measurements;
  return {
    ...id,
    ...(violations.length > 0 ? markFailed(status, violations) : status),
    seconds: Math.round((Date.now() - startedAt) / 1000),
    writeGap: Math.round(workload.writeGap * 100) / 100,
    history: workload.operations,
    lookups: workload.lookups.total,
    lookupsFailed: workload.lookups.failed,
  };
}

function combine(operation: Operation, fault: Fault): Scenario<Testbed, { workload: Workload }, CellStatus> {
  // A failed operation is a result, so that the history is still checked.
  const toStatus = (error: unknown): CellStatus => ({ outcome: "failed", said: formatError(error) });
  return {
    name: "operation with a fault",
    traffic: { workload: ({ workload }) => workload },
    inject: (testbed, _, progress) => runWithFault(testbed, operation, fault, progress).catch(toStatus),
    guarantees: ({ workload: { violation, lookups } }) => ({
      [`the history is linearizable (${violation})`]: violation === "",
      [`no DNS lookup fails (${lookups.failed} did: ${lookups.error})`]: lookups.failed === 0,
    }),
  };
}

async function runWithFault(
  testbed: Testbed,
  operation: Operation,
  fault: Fault,
  progress: (line: string) => void,
): Promise<CellStatus> {
  const { rollout } = testbed;
  if (operation.prepare) await runStep(operation.prepare(testbed));

  progress("injecting the fault");
  await runStep(Promise.resolve(fault.inject(testbed)));

  progress("running the operation");
  testbed.warnings.length = 0;
  rollout.waitMinutes = fault.waitMinutes ?? defaultWaitMinutes;
  const errorMessage = await runStep(operation.run(testbed)).then(() => undefined, formatError);
  rollout.restartingAgent = "";
  const lastWarning = toSingleLine(testbed.warnings.at(-1) ?? "");

  if (errorMessage !== undefined) {
    if (!fault.expectedHint) throw new Error(`the operation stopped unexpectedly: ${errorMessage}`);
    if (!fault.expectedHint.test(errorMessage)) {
      throw new Error(`the error message does not give the expected fix: ${errorMessage}`);
    }
    const stoppedSafely = operation.mayLoseQuorum === true || (await testbed.acceptsWrites());
    if (!stoppedSafely) throw new Error(`the operation stopped and the cluster rejects writes: ${errorMessage}`);
  }

  progress("repairing the fault");
  await sleep(200); // Let the unhandled rejections of the first attempt settle.
  rollout.waitMinutes = defaultWaitMinutes;
  await fault.repair(testbed);
  if (errorMessage !== undefined) await runStep(operation.run(testbed));

  progress("verifying the result");
  if (operation.finish) {
    await runStep(rollout.up({})); // An outdated stack must catch up with the current step first.
    await runStep(operation.finish(testbed));
  }
  await runStep(rollout.up({}));
  await waitUntilHealthy(testbed.cluster);
  await operation.verify(testbed);

  if (errorMessage !== undefined) return { outcome: "stopped", said: errorMessage };
  return { outcome: "done", said: lastWarning };
}

function markFailed(status: CellStatus, violations: readonly string[]): CellStatus {
  return {
    outcome: "failed",
    said: [status.said, ...violations.map((guarantee) => `violated: ${guarantee}`)].join("; "),
  };
}

async function runStep(step: Promise<unknown>): Promise<void> {
  const timedOut = Symbol();
  const result = await withTimeout(step, stepTimeoutSeconds * 1000, timedOut);
  if (result === timedOut) throw new Error(`timed out after ${stepTimeoutSeconds} s`);
}

function formatError(error: unknown): string {
  return toSingleLine(formatErrorWithCause(error));
}

function toSingleLine(text: string): string {
  return text.replace(/\s+/g, " ").trim();
}
