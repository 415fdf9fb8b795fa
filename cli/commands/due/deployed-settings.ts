import { isDeepStrictEqual } from "util";
import { Job, runTool } from "../../pipeline/job";
import { ConfigValues, listHistoryArgs, parseUpdates, Update, versionKeys } from "../../pipeline/history";

/**
 * Compares the settings of the last update with those of its commit. They differ if someone deployed without
 * committing, or changed an ESC environment since.
 * @param job runs in a checkout of that commit
 * @param project the name of the Pulumi project, which is the namespace of a user's own settings
 * @returns the keys that differ. The values may be secret.
 */
export async function findChangedSettings(job: Job, stack: string, project: string): Promise<string[]> {
  const [update] = parseUpdates(await readWithSecrets(job, listHistoryArgs(stack)));
  if (update === undefined) throw new Error("Pulumi's history has no update");

  const committed = (await readWithSecrets(job, ["config", "--json", "--stack", stack])) as ConfigValues;
  return compareSettings(update, committed, project);
}

function compareSettings({ config: deployed, startedBy }: Update, committed: ConfigValues, project: string): string[] {
  const getValue = (config: ConfigValues, key: string) => config[key]?.objectValue ?? config[key]?.value;
  const differs = (key: string) => !isDeepStrictEqual(getValue(deployed, key), getValue(committed, key));

  // The schedule passes these itself, and will again.
  const isOverride = (key: string) => startedBy === "schedule" && versionKeys.includes(key);
  // An ESC environment can issue new ones for every job.
  const isProviderCredential = (key: string) =>
    !["consul", project].includes(key.split(":")[0] ?? "") && deployed[key]?.secret && committed[key]?.secret;

  const keys = Object.keys({ ...deployed, ...committed }).sort();
  return keys.filter((key) => differs(key) && !isOverride(key) && !isProviderCredential(key));
}

async function readWithSecrets(job: Job, args: readonly string[]): Promise<unknown> {
  const command = ["pulumi", ...args, "--show-secrets", "--non-interactive"] as const;
  const { status, stdout, stderr } = await runTool(job, command, { quiet: true });
  if (status !== 0) throw new Error(`cannot compare the deployed settings with their commit: ${stderr.trim()}`);

  try {
    return JSON.parse(stdout);
  } catch {
    // The parser's message would quote the output.
    throw new Error(`\`pulumi ${args.slice(0, 2).join(" ")}\` did not print JSON`);
  }
}
