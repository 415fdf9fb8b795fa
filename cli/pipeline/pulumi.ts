import { join, relative } from "path";
import { getNameOfStack } from "../../lib/util/stack-reference";
import type { Change } from "../../policy/change";
import { parseChanges } from "../../policy/parse-changes";
import { extractContentsDiff } from "../../policy/contents";
import { listErrors, listPolicyViolations, listWarnings } from "../../policy/diagnostics";
import { Effect, listEffects } from "../../policy/effects";
import { listNamespaceFailures } from "../../policy/namespaces";
import { rules } from "../../policy/rules";
import { showProgress } from "../framework/output";
import { findPolicyPack } from "../project/packages";
import { programDir } from "../project/paths";
import { hasProjectFile, listStackNames, readStackFile } from "../project/stack-file";
import { Job, runTool } from "./job";

export interface LivePreview {
  /** If false, the changes are incomplete. */
  readonly succeeded: boolean;
  readonly changes: readonly Change[];
  readonly effects: readonly Effect[];
  readonly contentsDiff: string;
  readonly violatedPolicies: readonly string[];
  /** These and the errors are not redacted yet. */
  readonly warnings: readonly string[];
  /** Why this project rejects the change. The errors of other programs are only in the log. */
  readonly errors: readonly string[];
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
export async function runLivePreview(job: Job, stack: string, options: readonly string[]): Promise<LivePreview> {
  showProgress("running `pulumi preview` with the policy pack");
  const { status, stdout, stderr } = await runTool(job, ["pulumi", "preview", ...options, "--json"], { quiet: true });
  process.stderr.write(stderr);

  // Pulumi prints no digest if it cannot open the stack.
  if (status !== 0 && !stdout.startsWith("{")) {
    const errors = listFileErrors(job, stack);
    return { succeeded: false, changes: [], effects: [], contentsDiff: "", violatedPolicies: [], warnings: [], errors };
  }

  const digest = JSON.parse(stdout) as { diagnostics?: { severity: string; message: string }[] };
  for (const { severity, message } of digest.diagnostics ?? []) {
    if (severity === "warning" || severity === "error") showProgress(message.trimEnd());
  }

  const contentsDiff = extractContentsDiff(digest);
  const warnings = listWarnings(digest);
  if (status === 0) {
    const changes = parseChanges(digest);
    const effects = listEffects(digest, changes);
    const errors = listNamespaceFailures(digest, warnings);
    const others = warnings.filter((warning) => !errors.includes(warning));
    return {
      succeeded: errors.length === 0,
      changes,
      effects,
      contentsDiff,
      violatedPolicies: [],
      warnings: others,
      errors,
    };
  }

  const undeployedStack = findUndeployedStack((digest.diagnostics ?? []).map(({ message }) => message).join("\n"));
  const violations = undeployedStack === undefined ? await findPolicyViolations(job, options) : [];
  return {
    succeeded: false,
    changes: parseChanges({ steps: [], ...digest }),
    effects: [],
    contentsDiff,
    violatedPolicies: rules.map(({ name }) => name).filter((name) => violations.some((line) => line.includes(name))),
    warnings,
    errors: [...listErrors(digest), ...violations],
    undeployedStack,
  };
}

/** Pulumi's own message does not name the file. */
function listFileErrors({ directory }: Job, reference: string): string[] {
  const stack = getNameOfStack(reference);
  try {
    if (hasProjectFile(directory) && listStackNames(directory).includes(stack)) readStackFile(stack, directory);
    return [];
  } catch (error) {
    // After a colon, the parser may quote the file, and so a secret.
    const message = (error as Error).message.replace(
      /(\b(?:alias\)|characters|stream|tag)): .*?(?= at line \d|$)/,
      "$1",
    );
    return [`${message}. Pulumi cannot read the file until you correct this`];
  }
}

/** Recognizes the error of stacks/outputs.ts, and Pulumi's own for a stack that does not exist. */
function findUndeployedStack(messages: string): string | undefined {
  const match = /stack ([\w./-]+) has no output "outputsVersion"|unknown stack "([\w./-]+)"/.exec(messages);
  return match?.[1] ?? match?.[2];
}

/** `--json` omits policy violations, so this takes a second preview. */
async function findPolicyViolations(job: Job, options: readonly string[]): Promise<string[]> {
  const { stdout } = await runTool(job, ["pulumi", "preview", ...options]);
  return listPolicyViolations(stdout);
}
