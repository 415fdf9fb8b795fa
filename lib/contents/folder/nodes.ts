// Keeps the external services of a folder consistent if they share a catalog node: same node fields, unique check IDs.

import { isDeepStrictEqual } from "util";
import type { FileItem, Item, Json } from "../../consul/kinds/model";
import { normalize } from "../../consul/kinds/normalize";
import { Check, checksOf, nodeFields, nodeOf } from "../../consul/kinds/registration";
import { referencedSecrets } from "../secrets";

/** Each registration overwrites its node, so all services of a node must be written with the same node fields. */
export function shareNodeFields(items: readonly FileItem[], errors: string[]): FileItem[] {
  const updatesNode = ({ kind, value }: Item): boolean => kind === "services" && !(value as Json).SkipNodeUpdate;
  const nodes = Map.groupBy(items.filter(updatesNode), nodeOf);

  return items.map((item) => {
    if (!updatesNode(item)) return item;

    const value = { ...(item.value as Json) };
    for (const field of nodeFields) {
      const source = nodes.get(nodeOf(item))?.find((other) => (other.value as Json)[field]);
      if (!source) continue;

      const shared = (source.value as Json)[field];
      value[field] ??= shared;
      if (!isDeepStrictEqual(value[field], shared)) {
        errors.push(`${item.file}: ${field}: differs from ${source.file}, which describes the same node`);
      }
    }
    return { ...item, value, secret: referencedSecrets(value).length > 0 };
  });
}

/**
 * Check IDs are unique per node. Of two checks with one ID, Consul keeps the last, and the other service looks healthy.
 */
export function findCheckCollisions(items: readonly FileItem[]): string[] {
  const seen = new Map<string, { readonly file: string; readonly check: Check }>();
  const errors: string[] = [];

  for (const item of items.filter(({ kind }) => kind === "services")) {
    for (const check of checksOf(normalize(item))) {
      const id = `${nodeOf(item)}/${check.CheckID.toLowerCase()}`;
      const other = seen.get(id);
      if (other && !isDeepStrictEqual(other.check, check)) {
        errors.push(
          `${item.file}: ${other.file} has a different check ${check.CheckID} on the same node. Use another CheckID`,
        );
      }
      seen.set(id, { file: item.file, check });
    }
  }
  return errors;
}
