import { formatKept, formatSection } from "../../../lib/contents/format";
import { pathOf } from "../../../lib/contents/model";
import { sync } from "../../../lib/contents/sync";
import { showProgress } from "../../framework/output";
import { Context, planScope, Report } from "./context";

/** Syncs the selected items, overwriting changes that were made in Consul. */
export async function push(context: Context, prune: boolean): Promise<Report[]> {
  const { client, desired, selection } = context;
  const { stack } = desired;

  const { written, kept } = await sync(client, desired, {
    ...planScope(context),
    force: true,
    prune,
    review: (steps) => selection.assertMatches(steps.filter(({ live, record }) => live ?? record)),
    progress: (message) => showProgress(message, true),
  });

  return desired.folders.map(({ id, directory: folder }) => {
    const steps = written.filter((step) => step.folder === id);
    const deleted = steps.filter(({ declared }) => !declared).map(pathOf);
    const notDeleted = kept.filter((step) => step.folder === id);
    const overridden = steps.flatMap((step) =>
      step.overridden === undefined ? [] : [{ path: pathOf(step), reason: step.overridden }],
    );
    return {
      status: 0,
      lines: [
        ...(steps.length === 0 ? [`${stack}: nothing to write from ${folder}`] : []),
        ...formatSection(`${stack}: written:`, steps.filter(({ declared }) => declared).map(pathOf)),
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
