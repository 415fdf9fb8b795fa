// Computes the changes to items that `pulumi preview` shows, without querying Consul. "Kept" items are no longer
// declared but stay in Consul.

import { isDeepStrictEqual } from "util";
import { DesiredState, reasonToRelease, resolveItem, SecretValues } from "./desired";
import type { Change } from "./format";
import { compareItems, DeclaredItem, idOf, indexById } from "../consul/kinds/model";

/** What a stack declares, with references to secrets unresolved. */
export interface Revision extends SecretValues {
  readonly items: readonly DeclaredItem[];
}

export interface Preview {
  readonly changes: (Change & { readonly folder: string })[];
  readonly kept: (DeclaredItem & { readonly reason: string })[];
}

/** Compares the folders with the last successful update. A preview's read-only credentials cannot reach Consul. */
export function previewChanges(previous: Revision, desired: DesiredState, secrets: SecretValues): Preview {
  const previousItems = indexById(previous.items);
  const desiredItems = indexById(desired.items);
  const preview: Preview = { changes: [], kept: [] };

  for (const item of [...new Map([...previousItems, ...desiredItems]).values()].sort(compareItems)) {
    const before = previousItems.get(idOf(item));
    const after = desiredItems.get(idOf(item));
    if (before && after && isDeepStrictEqual(resolveItem(before, previous).value, resolveItem(after, secrets).value)) {
      continue;
    }

    const reason = after ? undefined : reasonToKeep(desired, item);
    if (reason !== undefined) {
      preview.kept.push({ ...item, reason });
      continue;
    }

    // A file with references is safe to show. If it is unchanged, then only a secret changed.
    const isSecretKey = [before, after].some((side) => side?.secret && side.file === undefined);
    const secret = isSecretKey || isDeepStrictEqual(before?.value, after?.value);
    const { kind, name, folder } = item;
    preview.changes.push({ kind, name, folder, before: before?.value, after: after?.value, secret });
  }
  return preview;
}

function reasonToKeep(desired: DesiredState, item: DeclaredItem): string | undefined {
  const destination = desired.elsewhere.get(idOf(item));
  return destination === undefined ? reasonToRelease(desired, item) : `declared in ${destination}`;
}
