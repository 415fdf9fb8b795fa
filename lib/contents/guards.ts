// Rejects a sync plan before it writes anything if it creates keys with invalid names, writes items that would not work,
// or deletes too many of the items that the stack manages.

import type { DesiredState } from "./desired";
import { invalidKeyReason } from "./folder/lint";
import { formatList } from "./format";
import { idOf, ItemRef, pathOf } from "../consul/kinds/model";

/** The plan needs a decision by the user. Nothing of it was written. */
export class PlanRejectedError extends Error {}

type FolderItem = ItemRef & { readonly folder: string };

/** Rejects deletions that look like a missing directory or a bad merge. */
export function checkDeletions(
  desired: DesiredState,
  managed: readonly FolderItem[],
  deleted: readonly FolderItem[],
  optIn = `set consul:contentsAllowDeletions to ${deleted.length} for this update`,
): void {
  checkCheckouts(desired, deleted);
  if (deleted.length <= desired.allowedDeletions) return;

  const groupOf = ({ kind, folder }: FolderItem): string => `${kind} of ${folder}`;
  const managedGroups = Map.groupBy(managed, groupOf);
  const declaredGroups = Map.groupBy(
    desired.items.filter(({ file }) => file !== undefined),
    groupOf,
  );

  for (const [group, items] of Map.groupBy(deleted, groupOf)) {
    const total = managedGroups.get(group)?.length ?? 0;
    const remaining = declaredGroups.get(group)?.length ?? 0;
    // Replacing objects, such as services whose IDs change, is routine. Applications read keys by name.
    const areReplaced = items[0]?.kind !== "keys" && remaining >= total / 2;
    const deletesMost = remaining === 0 || (items.length > total / 2 && !areReplaced);
    if (items.length === 1 || !deletesMost) continue;

    throw new PlanRejectedError(
      [
        `refusing to delete ${items.length} of the ${total} managed ${group}:`,
        formatList(items.map(pathOf), 10),
        `If this is intended, ${optIn}.`,
        "To leave them in Consul unmanaged, list them in the folder's .consulignore.",
      ].join("\n"),
    );
  }
}

/** Without git, a file that was removed cannot be told from one that is not checked out. */
function checkCheckouts({ folders }: DesiredState, deleted: readonly FolderItem[]): void {
  for (const { id, checkout } of folders) {
    const paths = deleted.filter(({ folder }) => folder === id).map(pathOf);
    if (checkout?.problem === undefined || paths.length === 0) continue;

    throw new PlanRejectedError(
      `refusing to delete these items until git works in their folder:\n${formatList(paths, 10)}\n${id}: ${checkout.problem}`,
    );
  }
}

/** Rejects new keys that would fail their whole transaction on Consul 1.22, or be unreadable after an upgrade to it. */
export function checkKeyNames(created: readonly ItemRef[]): void {
  const invalid = created.flatMap((item) => {
    const reason = invalidKeyReason(item);
    return reason === undefined ? [] : [`"${pathOf(item)}": ${reason}`];
  });
  if (invalid.length > 0) throw new PlanRejectedError(`rename these keys:\n${formatList(invalid)}`);
}

export function listNewFileWarnings({ warningsIfNew }: DesiredState, created: readonly ItemRef[]): string[] {
  return created.flatMap((item) => warningsIfNew.get(idOf(item)) ?? []);
}

/** Rejects only what would be written, so that a defect that Consul has already blocks no update. */
export function checkDefects({ defects }: DesiredState, written: readonly ItemRef[]): void {
  const messages = written.flatMap((item) => defects.get(idOf(item)) ?? []);
  if (messages.length === 0) return;

  throw new PlanRejectedError(
    [
      "refusing to write these files, which would not work:",
      formatList(messages),
      'If one is meant as it is, add "!" and its path as a line of the folder\'s .consulignore.',
    ].join("\n"),
  );
}
