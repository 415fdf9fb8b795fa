import { formatDocsPath } from "../util/hints";
import { formatSeries, getSeriesIndex } from "../consul/versions/releases";
import { SnapshotSummary } from "./summary";

type Versions = Pick<SnapshotSummary, "serverVersions">;

export const manualRestoreHint = `follow ${formatDocsPath("runbooks/restore-snapshot.md#restore-a-snapshot-manually")}`;

/** @param stackVersion stands in for the servers' versions until the leader has added them to the catalog */
export function listServerVersions({ serverVersions }: Versions, stackVersion: string): string[] {
  const known = new Set(serverVersions.filter((version) => Number.isFinite(getSeriesIndex(version))));
  return known.size > 0 ? [...known] : [stackVersion];
}

/** Returns the oldest release series that a cluster's servers run. */
export function getServerSeries(live: Versions, stackVersion: string): number {
  return Math.min(...listServerVersions(live, stackVersion).map(getSeriesIndex));
}

/**
 * An older Consul drops the fields that it does not know, and crashes on a record that it does not know.
 * @throws if the snapshot may be of a newer release series than the servers run
 */
export function checkSnapshotVersion(id: string, saved: Versions, serverSeries: number): void {
  // Any server may have written the snapshot.
  const savedSeries = Math.max(...saved.serverVersions.map(getSeriesIndex).filter(Number.isFinite));
  if (savedSeries <= serverSeries) return;

  throw new Error(
    `${id} was taken with Consul ${formatSeries(savedSeries)}, and servers on ${formatSeries(serverSeries)} ` +
      "may be unable to read it. Upgrade them first. To restore only keys, pass --kv-prefix",
  );
}
