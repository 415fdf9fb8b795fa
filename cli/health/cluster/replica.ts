import { maxSnapshotAgeIntervals } from "../../../lib/snapshots/snapshots";
import { getOssEndpoint } from "../../../lib/alicloud/endpoints";
import { parseSnapshotTime } from "../../../lib/snapshots/files";
import { formatDocsPath } from "../../../lib/util/hints";
import { withTimeout } from "../../../lib/util/poll";
import type { BackupsSettings } from "../../../settings";
import { Bucket } from "../../deployment/bucket";
import type { DeploymentOptions } from "../../deployment/deployment";
import type { Stack } from "../../deployment/stack";
import { countHours } from "../../snapshots/age";

/** The result of listing the replica bucket. */
export interface ReplicaListing {
  /** As `snapshot restore --from` takes it: `oss://bucket/prefix`. */
  readonly url: string;
  readonly region: string;
  /** When the newest replicated snapshot was taken, which is the recovery point. RFC 3339. */
  readonly last?: string | undefined;
  /** Why the bucket could not be listed. */
  readonly problem?: string | undefined;
}

/** Printed by `status --json`, so its field names are part of the public API. */
export interface ReplicaStatus extends ReplicaListing {
  readonly ageHours: number | undefined;
}

/** A region that is down must not hold up the report on the servers. */
const listTimeoutSeconds = 10;

/**
 * Finds the newest snapshot in the replica bucket. Never rejects.
 * @returns undefined if the stack has no replica
 */
export async function queryReplica(
  { settings, cloud }: Pick<Stack, "settings" | "cloud">,
  options: DeploymentOptions,
  timeoutSeconds = listTimeoutSeconds,
): Promise<ReplicaListing | undefined> {
  if (settings.backups?.replica === undefined) return undefined;
  // A caller that replaces the ECS API must not reach the real OSS by omission.
  if (options.cloud !== undefined && options.ossEndpoint === undefined) return undefined;

  const { prefix, replica } = settings.backups;
  const { region } = replica;
  const host = options.ossEndpoint ?? getOssEndpoint(region, cloud);
  const endpoint = host.includes("://") ? host : `https://${host}`;
  const bucket = new Bucket({
    name: replica.bucket,
    prefix,
    cloud: { ...cloud, region },
    endpoint,
    serverEndpoint: undefined,
  });

  const { url } = bucket;
  const timeout = { problem: `cannot list ${url}: no response within ${timeoutSeconds} seconds` };
  const listing = bucket.list().then(
    (objects) => ({ last: findNewest(objects)?.toISOString() }),
    (error: unknown) => ({ problem: (error as Error).message }),
  );
  const result = await withTimeout(listing, timeoutSeconds * 1000, timeout);
  return { url, region, ...result };
}

/** Ignores safety snapshots, as `snapshot restore` does. */
function findNewest(objects: readonly { readonly name: string }[]): Date | undefined {
  return objects
    .filter(({ name }) => name.endsWith(".snap") && !name.endsWith(".safety.snap"))
    .flatMap(({ name }) => parseSnapshotTime(name) ?? [])
    .sort((a, b) => a.getTime() - b.getTime())
    .at(-1);
}

export function buildReplicaStatus(listing: ReplicaListing, now: Date): ReplicaStatus {
  return { ...listing, ageHours: listing.last === undefined ? undefined : countHours(new Date(listing.last), now) };
}

/** A replica that cannot be listed is not a problem of the cluster: the cause may be this machine's network. */
export function findReplicaProblems(
  { url, ageHours, problem }: ReplicaStatus,
  { everyHours }: Pick<BackupsSettings, "everyHours">,
  deploymentCreated: Date,
  now: Date,
): string[] {
  const hoursWithoutReplica = ageHours ?? countHours(deploymentCreated, now);
  if (problem !== undefined || hoursWithoutReplica <= maxSnapshotAgeIntervals * everyHours) return [];

  const finding =
    ageHours === undefined
      ? `no snapshot has reached ${url} yet`
      : `the newest snapshot in ${url} is ${ageHours} hours old`;
  return [
    `${finding} (expected every ${everyHours} hours): if newer ones were uploaded, ` +
      "run `pulumi up --refresh` to repair the replication rule and its role",
  ];
}

/** Describes what a standby stack could restore. Undefined if no replicated snapshot is known. */
export function describeRecoveryPoint(listing: ReplicaListing | undefined, now: Date): string | undefined {
  if (listing?.last === undefined) return undefined;

  const { url, region, last } = listing;
  return (
    `The newest snapshot in ${url} (${region}) was taken at ${last}, ${countHours(new Date(last), now)} hours ago. ` +
    `If the region is down, see ${formatDocsPath("runbooks/region-lost.md")}`
  );
}
