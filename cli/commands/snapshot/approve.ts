import { confirm } from "../../framework/confirm";
import { showProgress } from "../../framework/output";
import { Report } from "./session";

export interface PlanOptions {
  readonly yes?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
}

/**
 * Shows a plan, and asks for confirmation unless the options decide.
 * @param json the plan, for `--json`
 * @returns the report to end with, or undefined if the plan is to be applied
 */
export async function approve(
  lines: readonly string[],
  json: object,
  question: string,
  { yes, dryRun }: PlanOptions,
): Promise<Report | undefined> {
  if (dryRun) {
    const summary = "Dry run: nothing was changed.";
    return { exitCode: 0, lines: [...lines, "", summary], json: { ok: true, changed: false, ...json } };
  }

  showProgress(["", ...lines, ""].join("\n"));
  if (yes || (await confirm(question))) return undefined;
  return { exitCode: 1, lines: ["Cancelled: nothing was changed."], json: { ok: false, changed: false, ...json } };
}
