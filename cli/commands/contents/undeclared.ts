import { folderFor } from "../../../lib/contents/desired";
import { isReserved, reservedPrefixes } from "../../../lib/contents/folder/ignore";
import { idOf, ItemRef } from "../../../lib/contents/model";
import { runtimeStateReason } from "../../../lib/contents/runtime-state";
import type { Step } from "../../../lib/contents/step";
import { listObjects } from "../../../lib/contents/stores";
import { encodeKey } from "../../../lib/contents/stores/keys";
import type { Context } from "./context";

/** One object, or `count` keys whose names start with `name`. */
interface Group extends ItemRef {
  readonly count: number;
}

/** Counts the selected items that are only in Consul, with the folder that `pull` would write them to. */
export async function countUndeclared(
  context: Context,
  steps: readonly Step[],
): Promise<(Group & { folder: string | undefined })[]> {
  const { client, desired, selection } = context;
  const declared = new Set(desired.items.map(idOf));

  const objects = (await listObjects(client.send, selection.kinds)).filter(
    (item) => !declared.has(idOf(item)) && runtimeStateReason(item) === undefined,
  );
  const namedKeys = steps.filter(
    (step) => step.kind === "keys" && step.live && !step.declared && selection.keyPrefixes.includes(step.name),
  );
  const single = [...objects, ...namedKeys].map(({ kind, name }) => ({ kind, name, count: 1 }));

  return [...single, ...(await countUndeclaredKeys(context, steps))]
    .filter((group) => group.count > 0 && selection.includes(group) && !isReserved(group))
    .map((group) => ({ ...group, folder: folderFor(desired.folders, group)?.id }));
}

/** Keys are counted on the server, so that no names are transferred. Each key counts toward its longest prefix. */
async function countUndeclaredKeys({ client, desired, selection }: Context, steps: readonly Step[]): Promise<Group[]> {
  const roots = selection.keyPrefixes.map((prefix) => (prefix === "" || prefix.endsWith("/") ? prefix : `${prefix}/`));
  if (roots.length === 0) return [];

  const appPrefixes = desired.folders.flatMap(({ app }) => app?.prefixes ?? []);
  const prefixes = [...new Set([...roots, ...appPrefixes, ...selection.without, ...reservedPrefixes])]
    .filter((prefix) => roots.some((root) => prefix.startsWith(root)))
    .sort((a, b) => b.length - a.length);
  const totals = (await client.runScript("contents/count.sh", prefixes.map(encodeKey))).split("\n").map(Number);
  const groups = prefixes.map((name, i) => ({ kind: "keys" as const, name, count: totals[i] ?? 0 }));

  for (const [i, prefix] of prefixes.entries()) {
    const parent = groups.slice(i + 1).find(({ name }) => prefix.startsWith(name));
    if (parent) parent.count -= totals[i] ?? 0;
  }

  const missing = new Set(steps.filter(({ live }) => !live).map(idOf));
  for (const item of desired.items) {
    const group = groups.find(({ kind, name }) => item.kind === kind && item.name.startsWith(name));
    if (group && !missing.has(idOf(item))) group.count--;
  }
  return groups;
}
