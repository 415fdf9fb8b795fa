import { join, relative } from "path";
import { Change, parseChanges } from "../../policy/check-preview";
import { extractContentsDiff } from "../../policy/contents";
import { rules } from "../../policy/rules";
import { showProgress } from "../framework/output";
import { findPolicyPack } from "../project/packages";
import { programDir } from "../project/paths";
import { Job, runTool } from "./job";

export interface LivePreview {
  /** If false, the changes are incomplete. */
  readonly succeeded: boolean;
  readonly changes: readonly Change[];
  readonly contentsDiff: string;
  readonly violatedPolicies: readonly string[];
}

/** The options of every `pulumi preview` and `pulumi up` of a pipeline. */
export function listPulumiOptions({ directory }: Job, stack: string): string[] {
  // The deployed commit may use a release of the package that has no policy pack.
  const ownPack = findPolicyPack(directory);
  const pack = ownPack === undefined ? join(programDir, "policy") : relative(directory, ownPack);

  return ["--stack", stack, "--non-interactive", "--suppress-outputs", "--policy-pack", pack];
}

/** Runs `pulumi preview`. If that fails, the reason is written to stderr. */
export async function runLivePreview(job: Job, options: readonly string[]): Promise<LivePreview> {
  showProgress("running `pulumi preview` with the policy pack");
  const { status, stdout, stderr } = await runTool(job, ["pulumi", "preview", ...options, "--json"], { quiet: true });
  process.stderr.write(stderr);

  // Pulumi prints no digest if it cannot open the stack.
  if (status !== 0 && !stdout.startsWith("{")) {
    return { succeeded: false, changes: [], contentsDiff: "", violatedPolicies: [] };
  }

  const digest = JSON.parse(stdout) as { diagnostics?: { severity: string; message: string }[] };
  for (const { severity, message } of digest.diagnostics ?? []) {
    if (severity === "warning" || severity === "error") showProgress(message.trimEnd());
  }

  const succeeded = status === 0;
  return {
    succeeded,
    changes: parseChanges(succeeded ? digest : { steps: [], ...digest }),
    contentsDiff: extractContentsDiff(digest),
    violatedPolicies: succeeded ? [] : await findViolatedPolicies(job, options),
  };
}

/** `--json` omits policy violations, so this takes a second preview. */
async function findViolatedPolicies(job: Job, options: readonly string[]): Promise<string[]> {
  const { stdout } = await runTool(job, ["pulumi", "preview", ...options]);
  const violations = stdout.split("\n").filter((line) => line.includes("[mandatory]"));

  return rules.map(({ name }) => name).filter((name) => violations.some((line) => line.includes(name)));
}
