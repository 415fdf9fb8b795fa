import { existsSync } from "fs";
import { CorruptSnapshotError, isTarFile } from "../../lib/snapshots/archive";
import { isForeignCluster } from "../../lib/snapshots/cluster";
import { manualRestoreHint } from "../../lib/snapshots/compatibility";
import { SnapshotSummary, summarizeSnapshot } from "../../lib/snapshots/summary";
import { formatCommand } from "../../lib/util/hints";
import { formatStackOptions } from "../deployment/hints";
import { UsageError } from "../framework/command";
import { showProgress } from "../framework/output";
import { SnapshotContext } from "./context";
import { readRecordedClusterId } from "./data-loss";
import { Inventory, listSnapshots, StoredSnapshot } from "./inventory";
import { orderByRecency } from "./recency";
import { Workspace } from "./workspace";

/** A verified snapshot on this machine. */
export interface Snapshot {
  /** Its ID, or the path that the user gave. */
  readonly id: string;
  readonly taken: Date | undefined;
  readonly file: string;
  readonly summary: SnapshotSummary;
  /** Why `latest` may have missed a newer snapshot. */
  readonly warnings: readonly string[];
  /** The stored copies. Empty for a file that the user gave. */
  readonly copies: StoredSnapshot["copies"];
}

/** Without the options, the command would list the snapshots of the selected stack. */
export function formatListHint(): string {
  return `\`${formatCommand("snapshot", "list")}\` with the same --stack or --from`;
}

/** Whether an operand names a file. A file in the working directory wins over an ID, but not over `latest`. */
export function isFileOperand(operand: string): boolean {
  return operand !== "latest" && (operand.includes("/") || existsSync(operand));
}

/** @throws if the file is missing, corrupt or truncated */
export async function openSnapshotFile(file: string): Promise<Snapshot> {
  if (!existsSync(file)) throw new UsageError(`${file} does not exist`);

  showProgress(`checking ${file}`);
  const summary = await summarizeSnapshot(file).catch(async (error: unknown) => {
    const isDecompressed = error instanceof CorruptSnapshotError && (await isTarFile(file));
    const message = isDecompressed
      ? `${file} is a tar archive, as a snapshot is after gunzip. Compress it again with gzip, and pass that file`
      : describeReadError(file, error);
    throw new Error(message, { cause: error });
  });
  return { id: file, taken: undefined, file, summary, warnings: [], copies: [] };
}

/**
 * Finds a snapshot, copies it to this machine and verifies it.
 * @param operand an ID, a unique prefix of one, a file, or `latest`
 * @param asOf makes `latest` the snapshot that was the latest at that time
 */
export async function fetchSnapshot(context: SnapshotContext, operand: string, asOf?: Date): Promise<Snapshot> {
  if (isFileOperand(operand)) return openSnapshotFile(operand);

  showProgress("listing the snapshots");
  const inventory = await listSnapshots(context);
  if (operand === "latest") return fetchLatest(context, asOf ? omitLater(inventory, asOf) : inventory);
  return downloadSnapshot(context.workspace, findById(inventory, operand));
}

/** @throws if that leaves no candidate for `latest`. A later snapshot would hide the changes that precede it. */
export function omitLater(inventory: Inventory, time: Date): Inventory {
  const candidates = inventory.snapshots.filter(isLatestCandidate);
  const snapshots = candidates.filter(({ taken }) => Number(taken) <= time.getTime());
  const oldest = candidates.at(-1);
  if (snapshots.length > 0 || oldest === undefined) return { ...inventory, snapshots };

  const message = `no snapshot is as old as --since. Pass a later time, or the oldest snapshot: ${oldest.id}`;
  throw new Error([message, ...inventory.warnings].join("\n"));
}

/** A safety snapshot holds what a restore was meant to undo, so it is never `latest`. */
export function isLatestCandidate({ id, taken }: StoredSnapshot): boolean {
  return taken !== undefined && !id.endsWith(".safety");
}

/** A follower takes its snapshot half a minute after the leader, or later if it is slow. */
const scheduledRunMs = 5 * 60_000;

/**
 * Omits a follower's snapshot if the bucket has the leader's from the same scheduled run. That one is read without a
 * server or Cloud Assistant, and is the one that must be verified.
 */
export function preferUploaded(snapshots: readonly StoredSnapshot[]): StoredSnapshot[] {
  return omitFollowers(snapshots, snapshots.filter(isUploaded));
}

export function isUploaded({ copies }: StoredSnapshot): boolean {
  return copies.some(({ location }) => location === "bucket");
}

/** Omits a follower's snapshot if `substitutes` has the leader's from the same scheduled run. */
export function omitFollowers(snapshots: readonly StoredSnapshot[], substitutes = snapshots): StoredSnapshot[] {
  const leaderTimes = substitutes.filter(({ id }) => !id.includes(".")).flatMap(({ taken }) => taken ?? []);

  const isRedundant = ({ id, taken }: StoredSnapshot): boolean =>
    id.endsWith(".follower") && leaderTimes.some((time) => Math.abs(Number(taken) - Number(time)) < scheduledRunMs);
  return snapshots.filter((snapshot) => !isRedundant(snapshot));
}

/** Skips the snapshots of a cluster that lost its data. */
async function fetchLatest(context: SnapshotContext, inventory: Inventory): Promise<Snapshot> {
  const recordedId = readRecordedClusterId(context);
  const candidates = preferUploaded(inventory.snapshots).filter(isLatestCandidate);

  const skipped: string[] = [];
  for await (const candidate of orderByRecency(candidates)) {
    const snapshot = await downloadSnapshot(context.workspace, candidate);
    if (isForeignCluster(snapshot.summary, recordedId)) {
      skipped.push(snapshot.id);
      continue;
    }

    const skipWarning = `skipped ${skipped.length} newer, taken of a cluster without this stack's data`;
    return { ...snapshot, warnings: [...inventory.warnings, ...(skipped.length > 0 ? [skipWarning] : [])] };
  }

  const save = formatCommand("snapshot", `save ${formatStackOptions(context)}`);
  const reason =
    skipped.length > 0
      ? `every snapshot is of a cluster without this stack's data. To use one, pass its ID, such as ${skipped[0]}`
      : `no snapshot found. Pass a file, or take one with \`${save}\``;
  throw new Error([reason, ...inventory.warnings].join("\n"));
}

export function findById({ snapshots, warnings }: Inventory, operand: string): StoredSnapshot {
  const wanted = operand.replace(/\.snap$/, "");
  const exact = snapshots.find(({ id }) => id === wanted);
  const [match, ...others] = exact ? [exact] : snapshots.filter(({ id }) => wanted !== "" && id.startsWith(wanted));

  if (match === undefined) {
    const message = `${operand} is neither a file nor the ID of a snapshot: run ${formatListHint()}`;
    throw new UsageError([message, ...warnings].join("\n"));
  }
  if (others.length > 0) {
    throw new UsageError(`${others.length + 1} IDs start with ${operand}. Pass a whole ID, such as ${match.id}`);
  }
  return match;
}

/** Tries each copy in turn. Never falls back to an older snapshot, which would lose more than the user expects. */
export async function downloadSnapshot(workspace: Workspace, { id, taken, copies }: StoredSnapshot): Promise<Snapshot> {
  const file = workspace.path("saved.snap");
  const failures: string[] = [];

  for (const copy of copies) {
    showProgress(`reading ${id} (${copy.location})`);
    try {
      await copy.download(file);
      const summary = await summarizeSnapshot(file);
      for (const failure of failures) showProgress(`warning: ${failure}`);
      return { id, taken, file, summary, warnings: [], copies };
    } catch (error) {
      // No other copy or snapshot would fit either.
      if ((error as NodeJS.ErrnoException).code === "ENOSPC") throw error;
      failures.push(describeReadError(`${id} (${copy.location})`, error));
    }
  }
  throw new Error(`${failures.join("\n")}\nChoose another snapshot from ${formatListHint()}`);
}

function describeReadError(name: string, error: unknown): string {
  const { message } = error as Error;
  if (!(error instanceof CorruptSnapshotError)) return `cannot read ${name}: ${message}`;

  return (
    `${name} is corrupt, truncated or not a snapshot: ${message}. ` +
    `If \`consul snapshot inspect\` accepts it, ${manualRestoreHint}`
  );
}
