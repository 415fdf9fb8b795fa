// `snapshot diff`: names what differs between a snapshot and the cluster, or another snapshot. Values may be secret.

import { ClusterState, listDifferences } from "../../../lib/restore/differences";
import { escapeControlCharacters } from "../../../lib/util/escape";
import { formatTable, showProgress } from "../../framework/output";
import { SnapshotContext } from "../../snapshots/context";
import { formatCount } from "../../snapshots/format";
import { fetchSnapshot, openSnapshotFile, Snapshot } from "../../snapshots/select";
import { Workspace } from "../../snapshots/workspace";
import { findConsul } from "../../tools/consul-binary";
import { captureCluster } from "./capture";
import { waitForCluster } from "./cluster";
import { readLiveObjects } from "./comparison";
import { SnapshotResult } from "./result";
import { startSandbox } from "./sandbox";
import { readSandboxObjects, readSavedObjects } from "./saved-objects";
import { defaultRelease } from "./verify";

type Side = ClusterState & Pick<Snapshot, "id" | "warnings">;

export async function diffWithCluster(
  context: SnapshotContext,
  operand: string,
  since?: Date,
): Promise<SnapshotResult> {
  const cluster = await waitForCluster(context);
  const snapshot = await fetchSnapshot(context, operand, since);

  const capture = await captureCluster(context, cluster);
  const live = await readLiveObjects(context, { snapshot, capture });
  const saved = await readSavedObjects(context, snapshot, capture.summary, cluster.leader);
  return report({ ...snapshot, objects: saved }, { ...capture, objects: live, id: "now", warnings: [] });
}

/** Needs no quorum. */
export async function diffSnapshots(context: SnapshotContext, from: string, to: string): Promise<SnapshotResult> {
  // A workspace holds one snapshot.
  const workspace = new Workspace();
  context.workspace.onClose(() => workspace.close());

  const before = await fetchSnapshot(context, from);
  const after = await fetchSnapshot({ ...context, workspace }, to);
  const load = async (snapshot: Snapshot): Promise<Side> => ({
    ...snapshot,
    objects: await readSavedObjects(context, snapshot, { serverVersions: [] }),
  });
  return report(await load(before), await load(after));
}

/** Needs no stack. */
export async function diffFiles(workspace: Workspace, from: string, to: string): Promise<SnapshotResult> {
  const [before, after] = [await openSnapshotFile(from), await openSnapshotFile(to)];
  const { binary, version } = await findConsul(defaultRelease, { progress: showProgress });

  const load = async (snapshot: Snapshot): Promise<Side> => {
    showProgress(`loading ${snapshot.id} into a throwaway Consul ${version}`);
    return {
      ...snapshot,
      objects: await readSandboxObjects(await startSandbox(binary, snapshot, workspace), snapshot),
    };
  };
  return report(await load(before), await load(after));
}

async function report(before: Side, after: Side): Promise<SnapshotResult> {
  showProgress("comparing the keys and objects");
  const differences = await listDifferences(before, after);
  const warnings = [...new Set([...before.warnings, ...after.warnings])];

  const rows = differences.map(({ change, kind, name }) => [change, kind, escapeControlCharacters(name, "")]);
  return {
    exitCode: 0,
    lines: [
      ...formatTable(rows),
      `${formatCount(differences.length, "difference")} from ${before.id} to ${after.id}.`,
      ...warnings.map((warning) => `Warning: ${warning}`),
    ],
    json: { ok: true, from: before.id, to: after.id, differences, warnings },
  };
}
