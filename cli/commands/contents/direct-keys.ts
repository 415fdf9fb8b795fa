// Plans and writes a folder's keys without a stack. There is no ledger, so the folder is compared only with Consul.

import { ConsulError, getAll, isSuccess, Send } from "../../../lib/consul/api/client";
import { formatKeyPath } from "../../../lib/consul/api/key-names";
import { retryTransient } from "../../../lib/consul/api/retry";
import { idOf, indexById, ItemRef, LiveItem, pathOf } from "../../../lib/consul/kinds/model";
import { isEquivalent } from "../../../lib/contents/compare";
import { reasonToRelease } from "../../../lib/contents/desired";
import { formatList, formatResult } from "../../../lib/contents/format";
import { checkDefects, checkDeletions, checkKeyNames } from "../../../lib/contents/guards";
import { runtimeStateReason } from "../../../lib/contents/runtime-state";
import { isWrite, Step } from "../../../lib/contents/step";
import { keyStore } from "../../../lib/contents/stores/keys";
import type { Write } from "../../../lib/contents/stores/store";
import type { SyncResult } from "../../../lib/contents/sync";
import { listStackOnlyItems } from "./check";
import type { Context } from "./context";
import { assertAccess } from "./direct-client";

export type DirectContext = Omit<Context, "client"> & { readonly send: Send };

/** Returns a step for each selected key that differs, or that only Consul has. Writes nothing. */
export async function planKeys(context: DirectContext, access: "read" | "write", prune = false): Promise<Step[]> {
  const { send, desired, selection } = context;
  const folder = desired.folders[0]?.id ?? "";
  const declared = desired.items.filter(selection.includes);
  const stackOnly = listStackOnlyItems([...declared, ...selection.undeclared]);
  if (stackOnly.length > 0) throw new Error(`nothing was changed, because of:\n${formatList(stackOnly, Infinity)}`);

  const paths = selection.keyPrefixes.map((prefix) => `${formatKeyPath(Buffer.from(prefix))}?keys`);
  const listed = new Set((await getAll<string[]>(send, paths)).flatMap((names) => names ?? []));
  const declaredIds = new Set(declared.map(idOf));
  const isUndeclared = (item: ItemRef): boolean =>
    selection.includes(item) && !declaredIds.has(idOf(item)) && !reasonToRelease(desired, { ...item, folder });
  const undeclared = Array.from(listed, (name) => ({ kind: "keys", name }) as const).filter(isUndeclared);

  // A PATH with keys below it is a prefix, and does not also name a key.
  const isPrefix = ({ name }: ItemRef): boolean =>
    listed.values().some((key) => key.startsWith(name.replace(/\/?$/, "/")));
  const named = selection.undeclared.filter((item) => isUndeclared(item) && !isPrefix(item));
  const keys = [...indexById([...declared, ...named, ...(prune ? undeclared : [])]).values()];
  await assertAccess(send, keys, access);
  selection.assertMatches(undeclared);

  const live = await readKeys(send, keys);
  const updates = declared.map((item): Step => {
    const state = { kind: item.kind, name: item.name, folder, declared: item, live: live.get(idOf(item)) };
    return { ...state, action: state.live ? "update" : "create" };
  });
  const deletions = undeclared.map((item): Step => {
    const state = { ...item, folder, live: live.get(idOf(item)) };
    if (!state.live) return { ...state, action: "skip", reason: "not in the folder; name it, or pass --prune" };

    const reason = named.some(({ name }) => name === item.name) ? undefined : runtimeStateReason(state.live);
    return reason === undefined ? { ...state, action: "delete" } : { ...state, action: "skip", reason };
  });
  return [...updates.filter((step) => !isApplied(step, step.live)), ...deletions];
}

/** What `push` would do. @throws if it would be rejected, or a PATH is mistyped */
export async function planWrites(context: DirectContext, prune: boolean): Promise<SyncResult> {
  const { desired, selection } = context;
  const steps = await retryTransient(() => planKeys(context, "write", prune));
  const written = steps.filter(isWrite);
  const namedIds = new Set(selection.undeclared.map(idOf));
  const pruned = written.filter((step) => step.action === "delete" && !namedIds.has(idOf(step)));

  checkKeyNames(written.filter(({ action }) => action === "create"));
  checkDefects(desired, written);
  checkDeletions(desired, [...desired.items, ...pruned], pruned, "name each key in place of --prune");
  return { written, kept: steps.filter((step) => !isWrite(step)) };
}

/** Writes with check-and-set against the plan. Deletions come last, so that a failed rename keeps the old key. */
export async function writeKeys(send: Send, planned: readonly Step[]): Promise<void> {
  const hasDeletion = ({ steps }: Write): number => Number(steps.some(({ action }) => action === "delete"));
  const written: Step[] = [];

  for (const write of keyStore.writes(planned, []).toSorted((a, b) => hasDeletion(a) - hasDeletion(b))) {
    await retryTransient(() => sendWrite(send, write)).catch((cause: unknown) => {
      const next = "Compare with `contents diff`, then push again";
      throw new Error(`${(cause as Error).message}\nApplied before that: ${formatResult(written, [])}\n${next}`, {
        cause,
      });
    });
    written.push(...write.steps);
  }
}

async function sendWrite(send: Send, { request, steps }: Write): Promise<void> {
  const failure = (await send([request])).find((response) => !isSuccess(response));
  if (failure === undefined) return;

  // A write that failed in an election may have been applied, and another push may have written the same values.
  const live = await readKeys(send, steps);
  if (steps.every((step) => isApplied(step, live.get(idOf(step))))) return;

  const changed = steps.filter((step) => live.get(idOf(step))?.index !== step.live?.index);
  if (changed.length === 0) throw new ConsulError(failure);
  throw new Error(
    `these keys were changed in Consul after the plan, and keep that value:\n${formatList(changed.map(pathOf), Infinity)}`,
  );
}

function isApplied({ declared }: Step, live: LiveItem | undefined): boolean {
  return declared && live ? isEquivalent(declared, live) : !declared && !live;
}

async function readKeys(send: Send, keys: readonly ItemRef[]): Promise<Map<string, LiveItem>> {
  return indexById(await keyStore.read(send, keys));
}
