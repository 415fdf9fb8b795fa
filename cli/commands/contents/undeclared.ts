// Computes the "Only in Consul" count of `contents diff`: the items that exist in Consul but that no loaded folder
// declares.

import { folderFor } from "../../../lib/contents/desired";
import { isReserved, reservedPrefixes } from "../../../lib/contents/folder/ignore";
import { idOf, ItemRef } from "../../../lib/consul/kinds/model";
import { runtimeStateReason } from "../../../lib/contents/runtime-state";
import type { Step } from "../../../lib/contents/step";
import { listObjects } from "../../../lib/contents/stores";
import { encodeKey } from "../../../lib/contents/stores/keys";
import { isNodeWithoutService } from "../../../lib/contents/stores/services";
import type { Context } from "./context";

/** One item, or `count` keys whose names start with `name`. */
interface Group extends ItemRef {
  readonly count: number;
}

/** A group of keys whose count is still being adjusted. */
interface PrefixCount extends ItemRef {
  count: number;
}

/**
 * Counts the selected items that are only in Consul, with the folder that `pull` would write them to.
 * @param steps the sync plan, one step per item. A step has `live` if Consul has the item, `declared` if a folder does
 */
export async function countUndeclared(
  context: Context,
  steps: readonly Step[],
): Promise<(Group & { folder: string | undefined })[]> {
  const { client, desired, selection } = context;
  const declaredIds = new Set(desired.items.map(idOf));

  // Objects are the items other than keys. Those that a running program maintains (runtime state) do not count.
  const liveObjects = await listObjects(client.send, selection.kinds);
  const undeclaredObjects = liveObjects.filter(
    (item) => !declaredIds.has(idOf(item)) && !isNodeWithoutService(item) && runtimeStateReason(item) === undefined,
  );

  // The PATH kv/a/b selects the keys under a/b/ and also the key a/b itself, which a count of that prefix misses.
  const undeclaredKeySteps = steps.filter((step) => step.kind === "keys" && step.live && !step.declared);
  const keysMatchingPathExactly = undeclaredKeySteps.filter(({ name }) => selection.keyPrefixes.includes(name));

  const singleItems = [...undeclaredObjects, ...keysMatchingPathExactly].map(({ kind, name }) => ({
    kind,
    name,
    count: 1,
  }));
  const keysByPrefix = await countUndeclaredKeys(context, steps);

  return [...singleItems, ...keysByPrefix]
    .filter((group) => group.count > 0 && selection.includes(group) && !isReserved(group))
    .map((group) => ({ ...group, folder: folderFor(desired.folders, group)?.id }));
}

/** Keys are counted on the server, so that no names are transferred. Each key counts toward its longest prefix. */
async function countUndeclaredKeys({ client, desired, selection }: Context, steps: readonly Step[]): Promise<Group[]> {
  const selectedPrefixes = selection.keyPrefixes.map((prefix) =>
    prefix === "" || prefix.endsWith("/") ? prefix : `${prefix}/`,
  );
  if (selectedPrefixes.length === 0) return [];

  // These prefixes are counted separately, so that the caller can assign their keys to an application's folder, or drop
  // them: `without` has the prefixes from --without, and the reserved ones hold this program's own keys.
  const appPrefixes = desired.folders.flatMap(({ app }) => app?.prefixes ?? []);
  const prefixes = [...new Set([...selectedPrefixes, ...appPrefixes, ...selection.without, ...reservedPrefixes])]
    .filter((prefix) => selectedPrefixes.some((selected) => prefix.startsWith(selected)))
    .sort((a, b) => b.length - a.length);

  const totals = (await client.runScript("contents/count.sh", prefixes.map(encodeKey))).split("\n").map(Number);
  const groups = prefixes.map((name, i) => ({ kind: "keys" as const, name, count: totals[i] ?? 0 }));

  subtractNestedPrefixes(groups, totals);
  subtractDeclaredKeys(groups, desired.items, steps);
  return groups;
}

/**
 * The total for a/ includes the keys under a/b/. Subtracts each total from the closest enclosing prefix, so that every
 * key counts once.
 * @param groups longest prefix first
 * @param totals the count of each group before any subtraction
 */
function subtractNestedPrefixes(groups: readonly PrefixCount[], totals: readonly number[]): void {
  for (const [i, { name: prefix }] of groups.entries()) {
    const shorterPrefixes = groups.slice(i + 1);
    const parent = shorterPrefixes.find(({ name }) => prefix.startsWith(name));
    if (parent) parent.count -= totals[i] ?? 0;
  }
}

/**
 * Subtracts each declared key that Consul has from its longest prefix, which leaves the undeclared keys.
 * @param groups longest prefix first
 */
function subtractDeclaredKeys(
  groups: readonly PrefixCount[],
  declared: readonly ItemRef[],
  steps: readonly Step[],
): void {
  // A key that is up to date may have no step, so only a step without `live` shows that Consul lacks a key.
  const missingFromConsul = new Set(steps.filter(({ live }) => !live).map(idOf));

  for (const item of declared) {
    const group = groups.find(({ kind, name }) => item.kind === kind && item.name.startsWith(name));
    if (group && !missingFromConsul.has(idOf(item))) group.count--;
  }
}
