import { listVersionWarnings } from "../../../lib/consul/versions/advisories";
import { formatDocsPath, formatUpCommand } from "../../../lib/util/hints";
import { Settings } from "../../../settings";
import type { StackIdentity } from "../../deployment/hints";
import type { Stack } from "../../deployment/stack";
import { formatOutput } from "../../framework/output";
import type { Report } from "../../report/define-report";
import { fail } from "../../report/finding";
import { DueItem, isPatchUpgrade, listDueItems } from "./due-items";
import { findLastDeployment, hasOnlyFailedRenewals, readUpdates, Update, versionKeys } from "../../pipeline/history";
import { listImageWarnings } from "./image-age";
import { findNextOpening, isWindowOpen } from "./maintenance-window";
import { findPatchBlocker, PatchContext } from "./patches";

/** The output of `due --json`, which the scheduled pipeline acts on. */
export interface DueResult {
  readonly stack: string;
  readonly due: readonly { readonly what: string; readonly by: DueItem["by"]; readonly remedy: string }[];
  /** Known faults of the Consul version, and an old OS image. In `due`, they would fail every scheduled run. */
  readonly warnings: readonly string[];
  /** Undefined if no maintenance window is configured, in which case the pipeline never runs `up`. */
  readonly window: { readonly open: boolean; readonly next: string } | undefined;
  /** Whether `up` has work to do and the window is open. */
  readonly run: boolean;
  /**
   * KEY=VALUE overrides for that `up`: the deployed Consul version, or a merged patch release that it may install.
   * Empty for a `ConsulCluster` component, whose settings are in the user's code.
   */
  readonly config: readonly string[];
  /** The commit that was last deployed. The pipeline runs that commit, not what was merged since. */
  readonly commit: string | undefined;
}

export interface DueReport extends Report<DueResult> {
  /** The name of the Pulumi project. */
  readonly project: string;
  readonly lastUpdate: Update | undefined;
  /** Whether the last update cannot be repeated. One of the due items says why. */
  readonly isBlocked: boolean;
  /** Whether the last update was a scheduled renewal that failed, which the schedule retries. */
  readonly isRetry: boolean;
  /** Like `config`, but always with the deployed Consul version. */
  readonly deployedConfig: readonly string[];
}

type DueStack = StackIdentity & Pick<Stack, "project" | "settings" | "outputs">;

/** @throws if the Pulumi CLI cannot read the stack */
export async function reportDue(
  deployment: DueStack,
  now: Date,
  { directory, patches }: Pick<PatchContext, "directory" | "patches">,
): Promise<DueReport> {
  const { name, reference: stack = name, project, settings, outputs, component } = deployment;
  // A local cluster has no Pulumi history, and its settings have the version that it runs.
  const isLocal = deployment.directory !== undefined;
  const { consulVersion = settings.version, expiry } = outputs;
  const updates = isLocal ? [] : await readUpdates(stack);
  const [lastUpdate] = updates;
  const lastDeployment = findLastDeployment(updates);

  const hasPatch = isPatchUpgrade(settings.version, consulVersion);
  const patchBlocker = hasPatch ? await findPatchBlocker({ name, directory, settings, updates, patches }) : undefined;
  const isRetry = hasOnlyFailedRenewals(updates, consulVersion);
  const blockers = lastUpdate === undefined || isRetry ? [] : listBlockers(stack, lastUpdate, component !== undefined);
  const isBlocked = blockers.length > 0;

  const items = listDueItems(deployment, { consulVersion, expiry }, now, patchBlocker);
  // It may have failed after it had stored the new expiry date.
  if (isRetry && lastUpdate) items.unshift(describeRetry(lastUpdate));
  const due = [...blockers, ...items.map((item): DueItem => (isBlocked ? { ...item, by: "person" } : item))];
  const maintenance = isLocal ? undefined : settings.maintenance;
  const window = maintenance && {
    open: isWindowOpen(maintenance, now),
    next: findNextOpening(maintenance, now).toISOString(),
  };

  const deployedConfig = component === undefined ? listDeployedVersionConfig(consulVersion, lastDeployment) : [];
  const installsPatch = hasPatch && patchBlocker === undefined && !isBlocked && !isRetry;
  const result: DueResult = {
    stack,
    due: due.map(({ message, by, fix = "" }) => ({ what: message, by, remedy: fix })),
    warnings: [...listVersionWarnings(consulVersion, settings), ...listImageWarnings(settings, now)],
    window,
    run: window?.open === true && due.some(({ by }) => by === "up"),
    config: installsPatch && component === undefined ? listMergedVersionConfig(settings) : deployedConfig,
    commit: lastDeployment?.commit,
  };

  const formatText = () => formatOutput([...formatItems(result), ...(isLocal ? [] : formatSchedule(result))]);
  return { findings: due, json: result, formatText, project, lastUpdate, isBlocked, isRetry, deployedConfig };
}

function describeRetry({ startTime }: Update): DueItem {
  return { ...fail(`the scheduled renewal at ${startTime} failed`, "the schedule retries it"), by: "up" };
}

/** Why the schedule cannot repeat the last update. Empty if the history shows no reason. */
function listBlockers(stack: string, update: Update, hasSettingsInCode: boolean): DueItem[] {
  const { kind, result, startTime, dirty, startedBy } = update;
  const block = (problem: string, fix: string): DueItem[] => [
    { ...fail(`the last ${kind}, at ${startTime}, ${problem}`, `the schedule is paused. ${fix}`), by: "person" },
  ];
  const deploy = `run \`${formatUpCommand(stack)}\` or the deploy job`;

  if (result === "in-progress" || result === "not-started") {
    return block("has not finished", `If it was killed, see ${formatDocsPath("runbooks/up-interrupted.md")}`);
  }
  if (result !== "succeeded") return block("failed or was cancelled", `Fix or revert the change, and ${deploy}`);
  if (kind === "destroy") return block("removed resources", `To create them again, ${deploy}`);

  // The history does not record such settings, so nothing shows whether the commit has the same ones.
  if (hasSettingsInCode && dirty && startedBy !== "schedule") {
    return block("had uncommitted changes", `Commit and merge them, and ${deploy}`);
  }
  return [];
}

/** After an unattended patch, the deployed commit still has the old version, checksum and image digest. */
function listDeployedVersionConfig(version: string, deployment: Update | undefined): string[] {
  return versionKeys.flatMap((key) => {
    const value = key === "consul:version" ? version : deployment?.config[key]?.value;
    return value === undefined ? [] : `${key}=${value}`;
  });
}

function listMergedVersionConfig({ version, downloadSha256, imageDigest }: Settings): string[] {
  return [`consul:version=${version}`, `consul:downloadSha256=${downloadSha256}`, `consul:imageDigest=${imageDigest}`];
}

function formatItems({ stack, due, warnings }: DueResult): string[] {
  const lines = [due.length === 0 ? `${stack}: nothing is due` : `${stack}: ${due.length} due`];

  for (const { what, by, remedy } of due) {
    lines.push(`- ${what}: ${remedy}${by === "up" ? ", in the maintenance window" : ""}`);
  }

  return [...lines, ...warnings.map((warning) => `warning: ${warning}`)];
}

function formatSchedule({ window, commit }: DueResult): string[] {
  const lines: string[] = [];

  if (window === undefined) {
    lines.push("No maintenance window is set (consul:maintenance), so the pipeline never runs `pulumi up`");
  } else {
    lines.push(window.open ? "The maintenance window is open" : `The maintenance window opens ${window.next}`);
  }

  if (commit === undefined) lines.push("Pulumi's history has no deployed commit. Deploy once from the pipeline");

  return lines;
}
