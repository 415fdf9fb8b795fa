import { maxSnapshotAgeIntervals } from "../../../lib/snapshots/snapshots";
import type { BackupsSettings } from "../../../settings";
import { countHours, hourMs } from "../../snapshots/age";
import type { QueriedServer } from "./query";

// `status --json` prints the interface below, so its field names are part of the public API.

export interface SnapshotStatus {
  /** Time of the last snapshot that was verified and reached all of its destinations. RFC 3339. */
  readonly last: string | undefined;
  readonly ageHours: number | undefined;
  readonly bytes: number | undefined;
  /** Where snapshots are uploaded, as `bucket/prefix`. Undefined if no bucket is configured. */
  readonly copy: string | undefined;
  /** Time of the newest snapshot file that a leader has stored on its own disk. ECS only. */
  readonly newestFile: string | undefined;
}

export function buildSnapshotStatus(
  { bucket, prefix }: BackupsSettings,
  servers: readonly QueriedServer[],
  now: Date,
): SnapshotStatus {
  const latest = servers
    .flatMap(({ facts }) => facts?.snapshot ?? [])
    .sort((a, b) => a.at.getTime() - b.at.getTime())
    .at(-1);
  const newestFileTime = servers
    .flatMap(({ facts }) => facts?.snapshotTaken ?? [])
    .sort((a, b) => a.getTime() - b.getTime())
    .at(-1);

  return {
    last: latest?.at.toISOString(),
    ageHours: latest && countHours(latest.at, now),
    bytes: latest?.bytes,
    copy: bucket === undefined ? undefined : `${bucket}/${prefix}`,
    newestFile: newestFileTime?.toISOString(),
  };
}

export function findSnapshotProblems(
  { last, ageHours, copy, newestFile }: SnapshotStatus,
  { everyHours }: BackupsSettings,
  deploymentCreated: Date,
  now: Date,
): string[] {
  const hint = "check `journalctl -u consul-snapshot` on the servers, or the logs of the consul-snapshot CronJob";

  if (copy !== undefined && newestFile !== undefined) {
    const fileTime = Date.parse(newestFile);
    const isNewerThanLastUpload = fileTime - Date.parse(last ?? "1970-01-01") > hourMs;
    // The file is written before it is uploaded, and the systemd unit has 30 minutes for both.
    const isUploadOverdue = now.getTime() - fileTime > hourMs / 2;
    if (isNewerThanLastUpload && isUploadOverdue) {
      return [`the snapshot taken at ${newestFile} is on a server's disk but was not uploaded to ${copy}: ${hint}`];
    }
  }

  const hoursWithoutSnapshot = ageHours ?? (now.getTime() - deploymentCreated.getTime()) / hourMs;
  if (hoursWithoutSnapshot <= maxSnapshotAgeIntervals * everyHours) return [];

  const expected = `expected every ${everyHours} hours`;
  if (last !== undefined) return [`the last snapshot is ${hoursWithoutSnapshot} hours old (${expected}): ${hint}`];
  return [`no snapshot has been taken yet (${expected}): ${hint}. If the schedule is not deployed, run \`pulumi up\``];
}
