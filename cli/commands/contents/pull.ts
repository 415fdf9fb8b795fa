// `contents pull`: copies items from Consul into files. By default it skips runtime state (data of running programs,
// such as locks) and items that another stack manages according to the ledger.

import { relative } from "path";
import { getAll } from "../../../lib/consul/api/client";
import { DesiredState, folderFor, mainFolder, StackFolder } from "../../../lib/contents/desired";
import { gitIgnoredMessage, inspectCheckout } from "../../../lib/contents/folder/git";
import { createIgnoreRules, IgnoreRules, isReserved } from "../../../lib/contents/folder/ignore";
import { invalidKeyReason } from "../../../lib/contents/folder/lint";
import { readFolder } from "../../../lib/contents/folder/read";
import { writeFolder } from "../../../lib/contents/folder/write";
import { formatSection } from "../../../lib/contents/format";
import { allShards, LedgerRecord, loadLedger } from "../../../lib/contents/ledger";
import { containsKnownSecret, looksSecret, textOfItem } from "../../../lib/contents/mask";
import { idOf, indexById, Item, ItemRef, Json, LiveItem, omit, pathOf } from "../../../lib/consul/kinds/model";
import { isInSync } from "../../../lib/contents/plan";
import { runtimeStateReason } from "../../../lib/contents/runtime-state";
import { listObjects } from "../../../lib/contents/stores";
import { encodeKey } from "../../../lib/contents/stores/keys";
import { isNodeWithoutService } from "../../../lib/contents/stores/services";
import { getKeys } from "../../../lib/contents/transactions";
import { formatDocsPath } from "../../../lib/util/hints";
import { showProgress } from "../../framework/output";
import type { Context, FolderResult } from "./context";

/** An item, or part of one, that was not written to the folder. */
interface Omission {
  readonly path: string;
  readonly reason: string;
}

/** What Consul has, without the values of keys. */
interface Inventory {
  readonly keys: readonly ItemRef[];
  /** The items that are not keys: config entries, prepared queries and external services. */
  readonly objects: readonly LiveItem[];
  /** By item ID, one ledger record for each stack that manages the item. */
  readonly ledgerRecords: ReadonlyMap<string, readonly LedgerRecord[]>;
}

/** Copies the selected items from Consul into the folders. Writes nothing to Consul. */
export async function pull(context: Context, overwrite: boolean): Promise<FolderResult[]> {
  const inventory = await listInventory(context);
  context.selection.assertMatches([...inventory.keys, ...inventory.objects]);

  const reports: FolderResult[] = [];
  for (const folder of context.desired.folders) {
    const { items, skipped } = await download(context, folder, inventory);
    const changed = items.filter(differsFromFolder(context.desired, inventory));
    reports.push(writeAndReport(context.desired, folder, { items, changed, skipped }, overwrite));
  }
  return reports;
}

async function listInventory({ client: { send }, selection }: Context): Promise<Inventory> {
  // Vault's storage is recognized by its core/ directory, which may be above the selected keys.
  const vaultPrefixes = selection.keyPrefixes.flatMap((prefix) =>
    [...prefix.matchAll(/\//g)].map(({ index }) => `${prefix.slice(0, index)}/core/`),
  );
  const namesByPrefix = await getAll<string[]>(
    send,
    [...selection.keyPrefixes, ...vaultPrefixes].map((prefix) => `kv/${encodeKey(prefix)}?keys`),
  );
  const keyNames = new Set(namesByPrefix.flatMap((names = []) => names));
  const objects = await listObjects(send, selection.kinds);

  // The ledger is split over many KV keys, its shards. Any of them may have a record of a selected item.
  const ledger = await loadLedger(send, allShards);

  return {
    keys: [...keyNames].map((name) => ({ kind: "keys", name })),
    objects,
    ledgerRecords: Map.groupBy(ledger.records, idOf),
  };
}

/** Reads the items that belong in a folder. The value of a key that is skipped by its name is never downloaded. */
async function download(
  { client, desired, selection }: Context,
  folder: StackFolder,
  { keys, objects, ledgerRecords }: Inventory,
): Promise<{ items: LiveItem[]; skipped: Omission[] }> {
  const declaredById = indexById(desired.items);
  const ignore = createIgnoreRules(folder.ignore.text, keys.map(pathOf));
  const skipped: Omission[] = [];

  const belongsInFolder = (item: ItemRef): boolean => {
    const destination = declaredById.get(idOf(item))?.folder ?? folderFor(desired.folders, item)?.id;
    const isInConsulignore = ignore.isListed(pathOf(item)) || folder.ignoredIds.has(idOf(item));
    const isPullable = !isReserved(item) && !isInConsulignore;
    return destination === folder.id && selection.includes(item) && isPullable;
  };

  /** Accepts the item if there is no reason to skip it. Otherwise adds it to `skipped`, for the report. */
  const acceptOrSkip = (item: ItemRef, reason: string | undefined): boolean => {
    if (reason !== undefined) skipped.push({ path: pathOf(item), reason });
    return reason === undefined;
  };

  const acceptByName = (item: ItemRef): boolean => {
    const declared = declaredById.get(idOf(item));
    if (declared) {
      // Items are declared either in a file or in the consul:secretKeys setting, so no file means the setting.
      const isFromSecretKeys = declared.file === undefined;
      return acceptOrSkip(item, isFromSecretKeys ? "set in consul:secretKeys" : undefined);
    }
    return acceptOrSkip(item, reasonToSkip(desired, ignore, item, ledgerRecords.get(idOf(item)) ?? []));
  };

  const acceptByValue = (item: LiveItem): boolean => {
    const declared = declaredById.get(idOf(item));
    // A file that refers to secrets is compared, but never overwritten.
    if (declared?.secret) return true;

    const isSecretInLedger = ledgerRecords.get(idOf(item))?.some(({ secret }) => secret) ?? false;
    if (isSecretInLedger || containsKnownSecret(textOfItem(storablePart(item)), desired.secrets)) {
      return acceptOrSkip(item, "contains a Pulumi secret");
    }

    if (declared !== undefined) return true;

    // Runtime state, such as a lock, is skipped unless a `!` line in .consulignore opts in to it. That does not apply
    // to a prepared query without a name, which is listed under its ID: a file must name its query.
    const isUnnamedQuery = item.name === item.queryId;
    const isOptedIn = ignore.isIncluded(pathOf(item));
    if (isOptedIn && !isUnnamedQuery) return true;
    return acceptOrSkip(item, runtimeStateReason(item));
  };

  const names = keys
    .filter(belongsInFolder)
    .filter(acceptByName)
    .map(({ name }) => name);
  showProgress(`downloading keys: ${names.length}`, true);
  const items = [...(await getKeys(client.send, names)), ...objects.filter(belongsInFolder).filter(acceptByName)];
  return { items: items.filter(acceptByValue), skipped };
}

/** Why an item that the loaded folders do not declare is not pulled, judged without its value. Undefined if it is. */
function reasonToSkip(
  desired: DesiredState,
  ignore: IgnoreRules,
  item: ItemRef,
  records: readonly LedgerRecord[],
): string | undefined {
  if (isNodeWithoutService(item)) return "a node without a service, which a folder cannot declare";

  const otherFolder = desired.elsewhere.get(idOf(item));
  if (otherFolder !== undefined) return `declared in ${otherFolder}`;

  // A record marked `moved` does not count: its stack is transferring the item to another one.
  const otherStackRecord = records.find(({ owner, moved }) => owner !== desired.owner && !moved);
  const isOptedIn = ignore.isIncluded(pathOf(item)); // By a `!` line in .consulignore.
  if (otherStackRecord && !isOptedIn) return `managed by stack ${otherStackRecord.owner}`;

  return ignore.reasonFor(pathOf(item)) ?? invalidKeyReason(item);
}

/** Compares as a sync does, so that a file is not rewritten only because Consul normalized it. */
function differsFromFolder(desired: DesiredState, { ledgerRecords }: Inventory): (live: LiveItem) => boolean {
  const declaredById = indexById(desired.items);
  return (live) => {
    const declared = declaredById.get(idOf(live));
    const record = ledgerRecords.get(idOf(live))?.find(({ owner }) => owner === desired.owner);
    return !declared || !isInSync(declared, live, record);
  };
}

function intentionsOf({ kind, value }: Item): Json[] {
  return (kind === "entries" ? ((value as Json).Sources as Json[] | undefined) : undefined) ?? [];
}

/** Removes a query's token, and the metadata of legacy intentions, which Consul returns but does not accept. */
function storablePart(item: Item): Item {
  const Sources = intentionsOf(item).map((source) => omit(source, "LegacyMeta"));
  if (Sources.length > 0) return { ...item, value: { ...(item.value as Json), Sources } };
  return item.kind === "queries" ? { ...item, value: omit(item.value as Json, "Token") } : item;
}

/** The parts of an item that a folder does not store. */
function omittedParts(item: LiveItem): Omission[] {
  const path = pathOf(item);
  if (intentionsOf(item).some(({ LegacyMeta }) => LegacyMeta)) {
    return [{ path, reason: "LegacyMeta (also lost on update)" }];
  }
  if (item.flags !== undefined && item.flags !== "0") return [{ path, reason: `flags ${item.flags}` }];
  return item.kind === "queries" && (item.value as Json).Token ? [{ path, reason: "Token" }] : [];
}

interface PulledItems {
  readonly items: readonly LiveItem[];
  /** The items that the folder lacks or declares differently. */
  readonly changed: readonly LiveItem[];
  readonly skipped: readonly Omission[];
}

function writeAndReport(
  { stack }: DesiredState,
  folder: StackFolder,
  { items, changed, skipped }: PulledItems,
  overwrite: boolean,
): FolderResult {
  const { directory } = folder;
  const written = writeFolder(directory, folder.items, changed.map(storablePart), overwrite);

  const pulledIds = new Set(items.map(idOf));
  const files = readFolder(directory).items.filter((item) => pulledIds.has(idOf(item)));
  const { ignored: gitIgnored, problem: gitProblem } = inspectCheckout(
    directory,
    files.map(({ file }) => file),
  );
  const secrets = files.filter(looksSecret).map(pathOf);
  const omitted = items.flatMap(omittedParts);
  const namesTooLong = written.unnamed;

  const lines = [
    `${stack}: pulled into ${directory}: ${written.added.length} added, ${written.changed.length} changed`,
    ...[...Map.groupBy(skipped, ({ reason }) => reason)].flatMap(([reason, group]) =>
      formatSection(
        `Skipped, ${reason}:`,
        group.map(({ path }) => path),
      ),
    ),
    ...formatSection(
      "Not stored in the folder, so a renamed or recreated item will lack these:",
      omitted.map(({ path, reason }) => `${path}: ${reason}`),
    ),
    ...formatSection(
      `These may contain secrets. Before you commit them, see Secrets in ${formatDocsPath("operations/contents.md")}:`,
      secrets,
    ),
    ...formatSection(
      overwrite
        ? "These files differ from Consul. Edit them yourself, because they refer to secrets or declare other items:"
        : "These files differ from Consul and were not changed. Use --overwrite to replace them:",
      written.different,
    ),
    ...formatSection("These names are too long for a file:", namesTooLong),
    ...formatSection(`Each of these files is ${gitIgnoredMessage}:`, gitIgnored),
  ];
  if (gitProblem !== undefined) lines.push(`Git may ignore some of these files; ${gitProblem}`);

  // The settings name a folder in consul:contents (`mainFolder`) or in an entry of consul:apps (`folder.app`).
  const isInSettings = folder.id === mainFolder || folder.app !== undefined;
  const wasEmpty = folder.items.length === 0;
  if (!isInSettings && wasEmpty) {
    lines.push(`To manage this folder, set consul:contents: ${relative(".", directory)} in Pulumi.${stack}.yaml.`);
  }

  const isComplete = written.different.length + namesTooLong.length + gitIgnored.length === 0;
  return {
    status: isComplete && gitProblem === undefined ? 0 : 1,
    lines,
    json: { stack, folder: directory, ...written, secrets, skipped, omitted, gitIgnored, gitProblem },
  };
}
