import { isDeepStrictEqual } from "util";
import type { PulumiOptions } from "../../lib/util/pulumi-cli";
import { addMissingSettings } from "../../settings/loading/required";
import { ConfigValues, queryPulumi, readConfigValues } from "../deployment/pulumi";
import { handOverKey, targetGenerationsKey } from "../project/stack-file";
import { findLastDeployment, listHistoryArgs, parseUpdates, Update, versionKeys } from "./history";

/**
 * Compares the settings of the last successful update with those in `options.cwd`. In a checkout of that update's
 * commit, they differ if someone deployed without committing, or changed an ESC environment since.
 * @param project the name of the Pulumi project, which is the namespace of a user's own settings
 * @returns the keys that differ. The values may be secret.
 */
export async function findChangedSettings(stack: string, project: string, options: PulumiOptions): Promise<string[]> {
  const fail = (cause: unknown): never => {
    throw new Error(`cannot compare the deployed settings with their commit: ${(cause as Error).message}`, { cause });
  };

  const history = await queryPulumi([...listHistoryArgs(stack), "--show-secrets"], options).catch(fail);
  const update = findLastDeployment(parseUpdates(history));
  if (update === undefined) throw new Error("Pulumi's history has no successful update");

  return compareSettings(update, await readConfigValues(stack, options).catch(fail), project);
}

function compareSettings({ config: deployed, startedBy }: Update, committed: ConfigValues, project: string): string[] {
  const [deployedValues, committedValues] = [readValues(deployed), readValues(committed)];
  const differs = (key: string) => !isDeepStrictEqual(deployedValues[key], committedValues[key]);

  // The schedule passes these itself, and will again.
  const isOverride = (key: string) => startedBy === "schedule" && versionKeys.includes(key);
  // An ESC environment can issue new ones for every job.
  const isProviderCredential = (key: string) =>
    !["consul", project].includes(key.split(":")[0] ?? "") && deployed[key]?.secret && committed[key]?.secret;

  // `rotate` removes its records after its last update.
  const keys = Object.keys({ ...deployed, ...committed })
    .filter((key) => key !== targetGenerationsKey && key !== handOverKey)
    .sort();
  return keys.filter((key) => differs(key) && !isOverride(key) && !isProviderCredential(key));
}

/** A required setting that was added with its deployed value is no change. */
function readValues(config: ConfigValues): Record<string, unknown> {
  const values = Object.entries(config).map(([key, entry]) => [key, entry?.objectValue ?? entry?.value] as const);
  const settings = values.flatMap(([key, value]) =>
    key.startsWith("consul:") ? [[key.slice("consul:".length), value] as const] : [],
  );
  const completed = Object.entries(addMissingSettings(Object.fromEntries(settings)));

  return Object.fromEntries([...values, ...completed.map(([name, value]) => [`consul:${name}`, value] as const)]);
}
