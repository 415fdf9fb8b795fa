import { mock } from "node:test";
import { openSession, Report, Session, SessionOptions } from "../../cli/commands/snapshot/session";
import { Workspace } from "../../cli/commands/snapshot/workspace";
import { Stack } from "../../cli/deployment/stack";
import { getSeriesIndex } from "../../lib/consul/releases";
import { knownFormat } from "../../lib/consul/snapshots/archive";
import { testedVersion } from "./consul-binary";

/** `snapshot restore` rejects servers whose snapshot format it does not know. */
export const knowsSnapshotFormat = getSeriesIndex(testedVersion) <= getSeriesIndex(knownFormat.series);

/** Runs one action of `snapshot` on a stack that has already been read. Discards its progress. */
export async function runSnapshotAction(
  stack: Stack,
  options: SessionOptions,
  action: (session: Session) => Promise<Report>,
): Promise<Report & { readonly text: string; readonly json: Record<string, unknown> }> {
  const workspace = new Workspace();
  const write = mock.method(process.stderr, "write", () => true);
  try {
    const report = await action(openSession(stack, options, workspace));
    return { ...report, text: report.lines.join("\n"), json: report.json as Record<string, unknown> };
  } finally {
    write.mock.restore();
    await workspace.close();
  }
}
