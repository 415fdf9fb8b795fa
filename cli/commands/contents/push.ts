// `contents push`: writes the selected items from the folders to Consul, overwriting drift, and updates the ledger.

import { formatKept, formatSection } from "../../../lib/contents/format";
import { pathOf } from "../../../lib/consul/kinds/model";
import type { Step } from "../../../lib/contents/step";
import { sync } from "../../../lib/contents/sync";
import { showProgress } from "../../framework/output";
import { Context, planScope, FolderResult } from "./context";

/** Syncs the selected items, overwriting changes that were made in Consul. */
export async function push(context: Context, prune: boolean): Promise<FolderResult[]> {
  const { client, desired, selection } = context;
  const { stack } = desired;

  // A step is the plan for one item: `declared` is what the folder has, `live` what Consul has, and `record` what the
  // ledger has. Throwing here stops the sync before its first write, so a mistyped PATH changes nothing.
  const assertPathsMatch = (plan: readonly Step[]): void => {
    const inConsulOrLedger = plan.filter(({ live, record }) => live ?? record);
    selection.assertMatches(inConsulOrLedger);
  };

  // `kept` has the items that are no longer declared but stay in Consul, for example without --prune.
  const { written, kept } = await sync(client, desired, {
    ...planScope(context), // Only the selected items of the loaded folders.
    force: true,
    prune,
    review: assertPathsMatch,
    progress: (message) => showProgress(message, true),
  });

  return desired.folders.map(({ id, directory: folder }) => {
    const steps = written.filter((step) => step.folder === id);
    const createdOrUpdated = steps.filter(({ declared }) => declared).map(pathOf);
    const deleted = steps.filter(({ declared }) => !declared).map(pathOf);
    const notDeleted = kept.filter((step) => step.folder === id);
    const overridden = steps.flatMap((step) =>
      step.overridden === undefined ? [] : [{ path: pathOf(step), reason: step.overridden }],
    );

    return {
      status: 0,
      lines: [
        ...(steps.length === 0 ? [`${stack}: nothing to write from ${folder}`] : []),
        ...formatSection(`${stack}: written:`, createdOrUpdated),
        ...formatSection(`${stack}: deleted:`, deleted),
        ...formatSection(
          "Conflicts that were overridden:",
          overridden.map(({ path, reason }) => `${path}: ${reason}`),
        ),
        ...formatKept(notDeleted),
      ],
      json: { stack, folder, written: steps.map(pathOf), deleted, kept: notDeleted.map(pathOf), overridden },
    };
  });
}
