// What the check compares a branch with, besides the resources: the commit, the settings and the warnings of the last update.

import { findMissingCommit, MissingCommit } from "../../../policy/commit";
import { listRisks, Risk } from "../../../policy/risks";
import type { PlainSettings } from "../../../settings";
import { readSettings } from "../../../settings/load";
import { ConfigValues, findLastDeployment, listHistoryArgs, parseUpdates, Update } from "../../pipeline/history";
import { Job, runTool } from "../../pipeline/job";
import { listSecretSettings } from "../../redaction/known-secrets";

export interface Baseline {
  readonly missingCommit: MissingCommit | undefined;
  readonly deployedWarnings: readonly string[];
  readonly risks: readonly Risk[] | "unknown";
  /** The credentials in the deployed settings and in the branch's. */
  readonly secrets: readonly string[];
}

/** Never fails because Pulumi does: the preview reports that. */
export async function compareWithLastUpdate(job: Job, stack: string): Promise<Baseline> {
  const history = await queryPulumi(job, [...listHistoryArgs(stack), "--show-secrets"]);
  const config = (await queryPulumi(job, ["config", "--json", "--show-secrets", "--stack", stack])) as
    ConfigValues | undefined;
  const warnings = await queryPulumi(job, ["stack", "output", "warnings", "--json", "--stack", stack]);

  const updates = Array.isArray(history) ? listSinceDestroy(parseUpdates(history)) : [];
  const deployedConfig = findLastDeployment(updates)?.config;
  const [deployed, proposed] = [parseConfig(deployedConfig), parseConfig(config)];
  const isSecret = (key: string): boolean =>
    [deployedConfig, config].some((values) => values?.[`consul:${key}`]?.secret);

  // Even an update that failed may have created resources.
  const commit = updates[0]?.commit;
  return {
    missingCommit: commit === undefined ? undefined : findMissingCommit(job.directory, commit),
    deployedWarnings: Array.isArray(warnings) ? warnings.map(String) : [],
    risks: deployed && proposed ? listRisks(deployed, proposed, isSecret) : "unknown",
    secrets: [deployed, proposed].flatMap((settings) => (settings ? listSecretSettings(settings) : [])),
  };
}

function listSinceDestroy(updates: readonly Update[]): readonly Update[] {
  const index = updates.findIndex(({ kind, result }) => kind === "destroy" && result === "succeeded");
  return index === -1 ? updates : updates.slice(0, index);
}

/** @returns undefined if the command fails. Its output has secrets, so no error quotes it. */
async function queryPulumi(job: Job, args: readonly string[]): Promise<unknown> {
  const { status, stdout } = await runTool(job, ["pulumi", ...args, "--non-interactive"], { quiet: true });
  try {
    return status === 0 ? JSON.parse(stdout) : undefined;
  } catch {
    return undefined;
  }
}

/** @returns undefined if the settings are invalid, or if the program sets them in code */
function parseConfig(config: ConfigValues | undefined): PlainSettings | undefined {
  const values = Object.entries(config ?? {}).map(([key, entry]) => [key, entry?.value ?? ""] as const);
  try {
    return readSettings(Object.fromEntries(values));
  } catch {
    return undefined;
  }
}
