// Runs a multi-step operation: shows its plan, asks, and then carries out one step at a time.

import { confirm } from "../framework/confirm";
import { adaptInvocations, showProgress } from "../framework/output";
import { waitForInterrupt } from "../framework/signals";

export interface Step {
  readonly title: string;
  /** What the step changes, one line each. */
  readonly actions: readonly string[];
  run(): Promise<void>;
}

/** Every step can be repeated, and planning again after an interruption yields the steps that remain. */
export interface Plan {
  readonly title: string;
  readonly steps: readonly Step[];
  /** Shown when all steps have succeeded. */
  readonly conclusion: string;
}

export interface PlanOptions {
  readonly yes?: boolean;
  readonly dryRun?: boolean;
  readonly json?: boolean;
}

const interruptedExitCode = 130;
const resumeHint = "Run the same command again to resume.";

/**
 * @returns the exit code
 * @throws if a step fails
 */
export async function runPlan(plan: Plan, options: PlanOptions, write: (text: string) => void): Promise<number> {
  const { yes = false, dryRun = false, json = false } = options;
  const startedAt = Date.now();

  const report = (status: "planned" | "declined" | "interrupted" | "done", message: string): void => {
    const ok = status === "planned" || status === "done";
    const steps = plan.steps.map(({ title, actions }) => ({ title, actions }));
    const seconds = Math.round((Date.now() - startedAt) / 1000);
    const result = { ok, status, title: plan.title, steps, message, seconds };
    write(adaptInvocations(json ? `${JSON.stringify(result, null, 2)}\n` : `${message}\n`));
  };

  if (json) showProgress(formatPlan(plan));
  else write(adaptInvocations(`${formatPlan(plan)}\n`));

  if (dryRun) {
    report("planned", "Nothing was changed (--dry-run).");
    return 0;
  }
  if (plan.steps.length > 0 && !yes && !(await confirm("Continue?"))) {
    report("declined", "Nothing was changed.");
    return 1;
  }
  if (!(await runSteps(plan.steps))) {
    report("interrupted", `Interrupted. ${resumeHint}`);
    return interruptedExitCode;
  }

  report("done", plan.conclusion);
  return 0;
}

function formatPlan({ title, steps }: Plan): string {
  const lines = steps.flatMap((step, index) => [
    `  ${index + 1}. ${step.title}`,
    ...step.actions.map((action) => `       ${action}`),
  ]);
  return [title, ...lines, ""].join("\n");
}

/** @returns false if the process was interrupted */
async function runSteps(steps: readonly Step[]): Promise<boolean> {
  let interruptedBy: NodeJS.Signals | undefined;
  const isInterrupted = (): boolean => interruptedBy !== undefined;

  void waitForInterrupt().then((signal) => {
    // Pulumi gets a Ctrl-C from the terminal too, and needs time to save its state.
    interruptedBy = signal;
    showProgress(`${signal}: stopping after the current step. Press Ctrl-C again to stop at once`);

    // One Ctrl-C arrives twice under npm, which forwards the signal that the terminal has also sent.
    setTimeout(() => process.once("SIGINT", () => process.exit(interruptedExitCode)), 1000).unref();
  });

  for (const [index, step] of steps.entries()) {
    if (isInterrupted()) return false;
    showProgress(`Step ${index + 1} of ${steps.length}: ${step.title}`);

    const error = await step.run().catch((cause: unknown) => cause as Error);
    if (error === undefined) continue;
    if (isInterrupted()) return false;
    throw new Error(`${error.message}\n${resumeHint}`, { cause: error });
  }
  return true;
}
