import { join, relative } from "path";
import type { Change } from "../../policy/change";
import { parseChanges } from "../../policy/check-preview";
import { extractContentsDiff } from "../../policy/contents";
import { Effect, listEffects } from "../../policy/effects";
import { rules } from "../../policy/rules";
import { showProgress } from "../framework/output";
import { findPolicyPack } from "../project/packages";
import { programDir } from "../project/paths";
import { Job, runTool } from "./job";

export interface LivePreview {
  /** If false, the changes are incomplete. */
  readonly succeeded: boolean;
  readonly changes: readonly Change[];
  readonly effects: readonly Effect[];
  readonly contentsDiff: string;
  readonly violatedPolicies: readonly string[];
  /** A stack that this one reads, if the preview failed because it is not deployed. */
  readonly undeployedStack?: string | undefined;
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
    return { succeeded: false, changes: [], effects: [], contentsDiff: "", violatedPolicies: [] };
  }

  const digest = JSON.parse(stdout) as { diagnostics?: { severity: string; message: string }[] };
  for (const { severity, message } of digest.diagnostics ?? []) {
    if (severity === "warning" || severity === "error") showProgress(message.trimEnd());
  }

  const contentsDiff = extractContentsDiff(digest);
  if (status === 0) {
    const changes = parseChanges(digest);
    return { succeeded: true, changes, effects: listEffects(digest, changes), contentsDiff, violatedPolicies: [] };
  }

  const undeployedStack = findUndeployedStack((digest.diagnostics ?? []).map(({ message }) => message).join("\n"));
  return {
    succeeded: false,
    changes: parseChanges({ steps: [], ...digest }),
    effects: [],
    contentsDiff,
    violatedPolicies: undeployedStack === undefined ? await findViolatedPolicies(job, options) : [],
    undeployedStack,
  };
}

/** Recognizes the error of stacks/outputs.ts, and Pulumi's own for a stack that does not exist. */
function findUndeployedStack(messages: string): string | undefined {
  const match = /stack ([\w./-]+) has no output "outputsVersion"|unknown stack "([\w./-]+)"/.exec(messages);
  return match?.[1] ?? match?.[2];
}

/** `--json` omits policy violations, so this takes a second preview. */
async function findViolatedPolicies(job: Job, options: readonly string[]): Promise<string[]> {
  const { stdout } = await runTool(job, ["pulumi", "preview", ...options]);
  const violations = stdout.split("\n").filter((line) => line.includes("[mandatory]"));

  return rules.map(({ name }) => name).filter((name) => violations.some((line) => line.includes(name)));
}
