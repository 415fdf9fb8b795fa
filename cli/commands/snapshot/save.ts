import { formatDataLoss, isForeignCluster } from "../../../lib/snapshots/cluster";
import { saveOnServer, SnapshotFile, SnapshotLabel } from "../../../lib/snapshots/files";
import { summarizeSnapshot } from "../../../lib/snapshots/summary";
import { formatCommand } from "../../../lib/util/hints";
import { Host } from "../../../lib/transport/transport";
import { formatReference, formatStackOptions } from "../../deployment/hints";
import { NoLeaderError } from "../../deployment/leader";
import { showProgress } from "../../framework/output";
import { SnapshotContext } from "../../snapshots/context";
import { prepareLocalSnapshots, readRecordedClusterId } from "../../snapshots/data-loss";
import { formatBytes, formatCount } from "../../snapshots/format";
import { downloadFile, removeRemoteFile, uploadFromServer } from "../../snapshots/transfer";
import { waitForCluster } from "./cluster";
import { checkDestination, writeDestination } from "./destination";
import { SnapshotResult } from "./result";

/** As long as Consul itself holds a request during an election. */
const electionSeconds = 7;

/** Takes a snapshot, and stores it in `file`, or else on the leader and in the bucket. */
export async function save(context: SnapshotContext, file: string | undefined): Promise<SnapshotResult> {
  if (file !== undefined) checkDestination(file);

  const cluster = await waitForCluster(context, { waitSeconds: electionSeconds }).catch((cause: unknown) => {
    if (!(cause instanceof NoLeaderError)) throw cause;

    const command = formatCommand("snapshot", `save FILE --stale ${formatStackOptions(context)}`);
    throw new Error(`${cause.message}\nTo save what the running servers have, run \`${command}\``, { cause });
  });
  prepareLocalSnapshots(context, cluster.clusterId);
  const hasLostData = isForeignCluster(cluster, readRecordedClusterId(context));
  const warnings = hasLostData ? [formatDataLoss(formatReference(context))] : [];

  const saved = await takeSnapshot(context, cluster.leader, "manual");
  const { keys, locations, uploadError } =
    file === undefined
      ? await keepOnServer(context, cluster.leader, saved)
      : await moveToFile(context, cluster.leader, saved, file);
  if (uploadError !== undefined) warnings.push(`the snapshot is not in the bucket: ${uploadError}`);

  const { bytes } = saved;
  const id = file ?? saved.id;
  const size = keys === undefined ? formatBytes(bytes) : `${formatCount(keys, "key")}, ${formatBytes(bytes)}`;
  const where = file === undefined ? ` (${locations.join(", ")})` : "";
  return {
    exitCode: uploadError === undefined ? 0 : 1,
    lines: [`Saved and verified ${id}${where}: ${size}`, ...warnings.map((warning) => `Warning: ${warning}`)],
    json: { ok: uploadError === undefined, id, bytes, keys: keys ?? null, locations, warnings },
  };
}

/** Takes a snapshot and leaves it on `host`, which must be the leader unless the snapshot is stale. */
export async function takeSnapshot(context: SnapshotContext, host: Host, label: SnapshotLabel): Promise<SnapshotFile> {
  showProgress(`taking a ${label === "manual" ? "" : `${label} `}snapshot on ${host.name}`);
  const saved = await saveOnServer(context.servers, host, context.store.directory, label);
  if (saved === undefined) throw new Error(`${host.name} did not report the snapshot's file`);
  return saved;
}

interface Destination {
  readonly keys: number | undefined;
  readonly locations: readonly string[];
  readonly uploadError?: string;
}

async function keepOnServer(
  context: SnapshotContext,
  host: Host,
  { id, path, keys }: SnapshotFile,
): Promise<Destination> {
  const { bucket, store } = context;
  if (store.isShared) return { keys: (await summarizeSnapshot(path)).counts.keys, locations: ["local"] };
  if (bucket === undefined) return { keys, locations: [host.name] };

  try {
    showProgress(`uploading to ${bucket.url}`);
    await uploadFromServer(context, bucket, { host, path }, `${id}.snap`, keys);
    return { keys, locations: ["bucket", host.name] };
  } catch (error) {
    return { keys, locations: [host.name], uploadError: (error as Error).message };
  }
}

/** The file exists only once it is complete and verified. */
async function moveToFile(
  context: SnapshotContext,
  host: Host,
  { path, bytes }: SnapshotFile,
  file: string,
): Promise<Destination> {
  context.workspace.onClose(() => removeRemoteFile(context, { host, path }));

  const { counts } = await writeDestination(context.workspace, file, async (partial) => {
    await downloadFile(context, { host, path }, bytes, partial);
    return summarizeSnapshot(partial);
  });
  return { keys: counts.keys, locations: ["file"] };
}
