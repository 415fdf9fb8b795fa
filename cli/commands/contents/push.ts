// `contents push`: writes the selected items from the folders to Consul, overwriting drift, and updates the ledger.

import { formatKept, formatSection } from "../../../lib/contents/format";
import { pathOf } from "../../../lib/consul/kinds/model";
import { retryTransient } from "../../../lib/consul/api/retry";
import { isWrite } from "../../../lib/contents/step";
import { checkPlan, formatWarnings, planSync, sync, SyncOptions, SyncResult } from "../../../lib/contents/sync";
import { showProgress } from "../../framework/output";
import { Context, planScope, FolderResult } from "./context";

/** What `push` would do. @throws if it would be rejected, or a PATH is mistyped */
export async function planChanges(context: Context, prune: boolean): Promise<SyncResult> {
  const { client, desired, selection } = context;
  const options = { ...planScope(context), force: true, prune };
  const plan = await retryTransient(() => planSync(client, desired, options));

  // A step is the plan for one item: `live` is what Consul has, and `record` what the ledger has.
  selection.assertMatches(plan.steps.filter(({ live, record }) => live ?? record));
  checkPlan(desired, plan, options);
  for (const warning of formatWarnings(desired, plan.steps)) showProgress(`warning: ${warning}`);
  return { written: plan.steps.filter(isWrite), kept: plan.steps.filter(({ reason }) => reason !== undefined) };
}

/** Syncs the selected items, overwriting changes that were made in Consul. */
export function push(context: Context, prune: boolean, review?: SyncOptions["review"]): Promise<SyncResult> {
  const progress = (message: string): void => showProgress(message, true);
  return sync(context.client, context.desired, { ...planScope(context), force: true, prune, review, progress });
}

export function describePush({ desired }: Pick<Context, "desired">, { written, kept }: SyncResult): FolderResult[] {
  const { stack } = desired;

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
        ...formatSection(`${stack}: written:`, createdOrUpdated, Infinity),
        ...formatSection(`${stack}: deleted:`, deleted, Infinity),
        ...formatSection(
          "Conflicts that were overridden:",
          overridden.map(({ path, reason }) => `${path}: ${reason}`),
          Infinity,
        ),
        ...formatKept(notDeleted),
      ],
      json: { stack, folder, written: steps.map(pathOf), deleted, kept: notDeleted.map(pathOf), overridden },
    };
  });
}
