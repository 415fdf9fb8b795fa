// Pulumi's history is the record of what was deployed: docs/contributing/assumptions/pulumi.md#update-history.

import { isDeepStrictEqual } from "util";
import { ConfigValues, runPulumi } from "../deployment/pulumi";

/** One entry of `pulumi stack history --json`. */
interface HistoryEntry {
  readonly kind?: string;
  readonly result?: string;
  readonly startTime?: string;
  readonly message?: string;
  readonly environment?: Readonly<Record<string, string | undefined>> | null;
  readonly config?: ConfigValues | null;
}

/** A `pulumi up` or `pulumi destroy`. */
export interface Update {
  readonly kind: "update" | "destroy";
  /** `succeeded`, `failed`, `in-progress` or `not-started`. */
  readonly result: string;
  readonly startTime: string;
  readonly commit: string | undefined;
  /** Whether the work tree had uncommitted changes. */
  readonly dirty: boolean;
  /** `merge` is a pipeline that a push started. */
  readonly startedBy: "schedule" | "merge" | "person";
  /** Includes the values from Pulumi.yaml and from ESC environments. */
  readonly config: ConfigValues;
}

/** Identifies the updates of `due --apply` in the history. */
export const scheduledUpdateMessage = "Scheduled maintenance by consul-alicloud";

/** The checksum and the image digest belong to the version, so all three change together. */
export const versionKeys = ["consul:version", "consul:downloadSha256", "consul:imageDigest"];

export function listHistoryArgs(stack: string): string[] {
  return ["stack", "history", "--json", "--page-size", "50", "--stack", stack];
}

/** @returns the recent updates, newest first, without the values of secrets */
export async function readUpdates(stack: string): Promise<Update[]> {
  return parseUpdates(JSON.parse(await runPulumi(...listHistoryArgs(stack))));
}

/** Omits refreshes, imports and the like, which change only the Pulumi state. */
export function parseUpdates(history: unknown): Update[] {
  return (history as HistoryEntry[]).flatMap((entry) => {
    const { kind, result = "", startTime = "", environment, config } = entry;
    if (kind !== "update" && kind !== "destroy") return [];

    const head = environment?.["git.head"] ?? "";
    return {
      kind,
      result,
      startTime,
      commit: /^[0-9a-f]{40}$/.test(head) ? head : undefined,
      dirty: environment?.["git.dirty"] === "true",
      startedBy: identifyInitiator(entry),
      config: config ?? {},
    };
  });
}

function identifyInitiator({ message, environment }: HistoryEntry): Update["startedBy"] {
  if (message === scheduledUpdateMessage) return "schedule";

  // Not every CI system reports what started a job.
  const trigger = environment?.["ci.build.type"] ?? "push";
  return environment?.["ci.system"] !== undefined && trigger === "push" ? "merge" : "person";
}

export function findLastDeployment(updates: readonly Update[]): Update | undefined {
  return updates.find(({ kind, result }) => kind === "update" && result === "succeeded");
}

/**
 * Whether every update since the last deployment was a scheduled renewal that failed. Such an update repeats the
 * deployed commit and version, whereas one that installs a patch release overrides the version.
 * @param deployedVersion the version in the stack's outputs, for a stack file that sets none
 */
export function hasOnlyFailedRenewals(updates: readonly Update[], deployedVersion: string): boolean {
  const deployment = findLastDeployment(updates);
  if (deployment?.commit === undefined) return false;

  const listVersions = ({ config }: Update) =>
    versionKeys.map((key) => config[key]?.value ?? (key === "consul:version" ? deployedVersion : undefined));

  const isFailedRenewal = (update: Update): boolean => {
    const hasFailed = update.kind === "update" && update.result === "failed";
    const isRepetition =
      update.commit === deployment.commit && isDeepStrictEqual(listVersions(update), listVersions(deployment));
    return hasFailed && isRepetition && update.startedBy === "schedule";
  };

  const later = updates.slice(0, updates.indexOf(deployment));
  return later.length > 0 && later.every(isFailedRenewal);
}
