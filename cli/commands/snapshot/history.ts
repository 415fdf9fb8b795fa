// `snapshot get --history`: reads one key from every stored snapshot, and from the cluster. Only one snapshot is on this
// machine at a time.

import { isUtf8 } from "buffer";
import type { ConsulClient } from "../../../lib/consul/api/client";
import { bytesOf, toKeyValue, Value } from "../../../lib/consul/kinds/model";
import { secretsOf, SecretValues } from "../../../lib/contents/desired";
import { formatDiff } from "../../../lib/contents/format";
import { decodeShard, shardKeyOf } from "../../../lib/contents/ledger";
import { mergeSecretFields, SecretUse } from "../../../lib/contents/mask";
import { getKeys } from "../../../lib/contents/transactions";
import { KeyEntry, readKeys } from "../../../lib/snapshots/keys";
import { formatCommand } from "../../../lib/util/hints";
import { showProgress } from "../../framework/output";
import type { CommandBudget } from "../../snapshots/command-budget";
import { formatBytes, formatCount } from "../../snapshots/format";
import { Inventory, StoredSnapshot } from "../../snapshots/inventory";
import { downloadSnapshot, formatListHint, isUploaded, omitFollowers } from "../../snapshots/select";
import { Workspace } from "../../snapshots/workspace";
import { SnapshotResult } from "./result";

interface HistoryOptions {
  readonly since?: Date | undefined;
  /** Set for servers on ECS. */
  readonly budget?: CommandBudget | undefined;
  /** Undefined if the snapshots are another cluster's. */
  readonly consul?: ConsulClient | undefined;
  /** The stack's settings, whose secrets are masked. */
  readonly settings?: SecretValues | undefined;
}

/** A value of the key, with the ledger's records of that time, which say where it has secrets. */
interface Version {
  readonly heading: string;
  readonly content: Content;
  readonly records: readonly SecretUse[];
}

// `--json` prints the interfaces below, so their field names are part of the public API.

interface Content {
  /** Null if the key is missing. */
  readonly value: string | null;
  readonly encoding: "utf8" | "base64";
  readonly flags: string;
}

/** Consecutive snapshots in which the key is the same. */
interface Period extends Content {
  readonly first: Pick<StoredSnapshot, "id" | "taken">;
  last: Period["first"];
  snapshots: number;
}

/** @throws if neither a snapshot nor the cluster has the key */
export async function getHistory(
  inventory: Inventory,
  key: string,
  workspace: Workspace,
  { since = new Date(0), budget, consul, settings = {} }: HistoryOptions,
): Promise<SnapshotResult> {
  const warnings = [...inventory.warnings];
  const snapshots = omitFollowers(inventory.snapshots)
    .filter(({ taken }) => taken !== undefined && taken >= since)
    .reverse();
  if (snapshots.length === 0) throw new Error([describeEmptyRange(inventory), ...warnings].join("\n"));
  await checkBudget(snapshots, budget);

  // After Ctrl-C, another copy would outlive the clean-up.
  const closed = new AbortController();
  workspace.onClose(() => Promise.try(() => closed.abort()));

  const periods: Period[] = [];
  const records = new Map<Content, readonly SecretUse[]>();
  let longerKey: string | undefined;
  for (const [i, stored] of snapshots.entries()) {
    closed.signal.throwIfAborted();
    const reading = readSnapshot(workspace, stored, key);
    showProgress(`snapshot ${i + 1} of ${snapshots.length}`, true);

    try {
      const { entry, shard } = await reading;
      const isExact = entry?.key.equals(Buffer.from(key));
      if (!isExact) longerKey ??= entry?.key.toString();
      const period = addToPeriods(periods, stored, toContent(isExact ? entry : undefined));
      const found = findRecords(shard?.value, key);
      if (found.length > 0) records.set(period, found);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOSPC") throw error;
      warnings.push(`a change may be missing: ${(error as Error).message.replace(/\nChoose another .*/, "")}`);
    }
  }

  const { live, problem } = await readLive(consul, key);
  const versions: Version[] = periods.map((period) => ({
    heading: formatHeading(period),
    content: period,
    records: records.get(period) ?? [],
  }));
  if (live) versions.push(live);
  if (versions.every(({ content }) => content.value === null)) {
    throw new Error([describeMissingKey(key, periods, longerKey), ...warnings].join("\n"));
  }

  const lines = shareRecords(versions).flatMap((version, i, all) =>
    formatVersion(key, version, all.slice(0, i), secretsOf(settings)),
  );
  if (!live) lines.push(`Now: unknown, so a later change may be missing. ${problem}`);
  return {
    exitCode: warnings.length === 0 ? 0 : 1,
    lines: [...lines, ...warnings.map((warning) => `Warning: ${warning}`)],
    json: { ok: warnings.length === 0, key, history: periods, live: live?.content ?? null, warnings },
  };
}

async function readLive(consul: ConsulClient | undefined, key: string): Promise<{ live?: Version; problem?: string }> {
  if (consul === undefined) return { problem: "With --from, the cluster is not queried" };

  try {
    const shardKey = shardKeyOf({ kind: "keys", name: key });
    const items = await getKeys(consul.send, [key, shardKey]);
    const [entry, shard] = [key, shardKey].map((name) => items.find((item) => item.name === name));

    const content = toContent(entry && { value: bytesOf(entry.value), flags: BigInt(entry.flags ?? 0) });
    return { live: { heading: "Now", content, records: findRecords(shard && bytesOf(shard.value), key) } };
  } catch (error) {
    return { problem: `Cannot read the key from the cluster: ${(error as Error).message.trim()}` };
  }
}

function findRecords(shard: Buffer | undefined, key: string): SecretUse[] {
  return decodeShard(shard?.toString() ?? "").filter(({ name }) => name === key);
}

/** A key can have the same secret before a stack manages it, and afterwards. No record of that time says so. */
function shareRecords(versions: readonly Version[]): Version[] {
  const all = versions.flatMap(({ records }) => records);
  const withFields = all.filter(({ secretFields }) => secretFields);
  const shared = withFields.length > 0 ? withFields : all;
  return versions.map((version) => ({ ...version, records: [...version.records, ...shared] }));
}

/** Without this, the copies would use most of the day's commands, and only then fail. */
async function checkBudget(snapshots: readonly StoredSnapshot[], budget: CommandBudget | undefined): Promise<void> {
  if (snapshots.some(isUploaded)) return;

  const bytes = snapshots.reduce((sum, { copies }) => sum + (copies[0]?.bytes ?? 0), 0);
  const shortage = await budget?.findShortage({ direction: "download", bytes });
  if (shortage === undefined) return;

  throw new Error(
    `no bucket has these snapshots, so ${formatBytes(bytes)} would be copied from the servers. ${shortage}. ` +
      "Read fewer with --since, or set consul:backups.bucket",
  );
}

async function readSnapshot(
  workspace: Workspace,
  stored: StoredSnapshot,
  key: string,
): Promise<Record<"entry" | "shard", KeyEntry | undefined>> {
  const { file } = await downloadSnapshot(workspace, stored);
  const entry = await readFirstKey(file, key);
  return { entry, shard: entry && (await readFirstKey(file, shardKeyOf({ kind: "keys", name: key }))) };
}

/** Keys are in byte order, so the key itself precedes all longer ones. */
async function readFirstKey(file: string, key: string): Promise<KeyEntry | undefined> {
  for await (const entry of readKeys(file, key)) return entry;
  return undefined;
}

function toContent(entry: Pick<KeyEntry, "value" | "flags"> | undefined): Content {
  const encoding = entry === undefined || isUtf8(entry.value) ? "utf8" : "base64";
  return { value: entry?.value.toString(encoding) ?? null, encoding, flags: String(entry?.flags ?? 0) };
}

function isSame(a: Content, b: Content): boolean {
  return a.value === b.value && a.encoding === b.encoding && a.flags === b.flags;
}

function addToPeriods(periods: Period[], { id, taken }: StoredSnapshot, content: Content): Period {
  let period = periods.at(-1);
  if (!period || !isSame(period, content)) {
    period = { first: { id, taken }, last: { id, taken }, snapshots: 0, ...content };
    periods.push(period);
  }
  period.last = { id, taken };
  period.snapshots++;
  return period;
}

function formatHeading({ first, last, snapshots }: Period): string {
  const times = [...new Set([first, last].map(({ taken }) => taken?.toISOString().replace(".000Z", "Z")))].join(" to ");
  return `${times} (${formatCount(snapshots, "snapshot")}, up to ${last.id})`;
}

function toValue({ value, encoding }: Content): Value {
  return toKeyValue(Buffer.from(value ?? "", encoding));
}

/** The first value is printed whole, and each later one as a diff from the last value that the key had. */
function formatVersion(name: string, version: Version, earlier: readonly Version[], secrets: string[]): string[] {
  const { heading, content } = version;
  const previous = earlier.findLast(({ content }) => content.value !== null);
  if (content.value === null) return [`${heading}: missing`];
  if (previous && isSame(previous.content, content)) return [`${heading}: the same value`];

  const records = [...(previous?.records ?? []), ...version.records];
  const values = { before: previous && toValue(previous.content), after: toValue(content) };
  const use = { secret: records.some(({ secret }) => secret), secretFields: mergeSecretFields(records) };
  const diff = formatDiff({ kind: "keys", name, ...values, ...use }, secrets);

  const notes = [content.value === "" && "empty", content.flags !== "0" && `flags ${content.flags}`];
  const lines = diff.map((line) => `  ${previous ? line : line.replace(/^\+/, "")}`.replace(/\r$/, ""));
  return [`${heading}: ${notes.filter(Boolean).join(", ")}`.trimEnd(), ...lines];
}

function describeEmptyRange({ snapshots }: Inventory): string {
  const newest = snapshots.find(({ taken }) => taken !== undefined);
  if (newest === undefined) return `no snapshot to read: run ${formatListHint()}`;
  return `the newest snapshot, ${newest.id}, is older than --since. Pass an earlier time, or omit it`;
}

function describeMissingKey(key: string, periods: readonly Period[], longerKey: string | undefined): string {
  const [period] = periods;
  if (period === undefined) return "no snapshot can be read";

  const problem = `the key ${JSON.stringify(key)} is in none of ${formatCount(period.snapshots, "snapshot")}`;
  if (key.startsWith("/")) return `${problem}. Omit the leading slash`;
  if (longerKey !== undefined) {
    return `${problem}, only longer ones such as ${JSON.stringify(longerKey)}. Pass a whole key`;
  }

  const list = formatCommand("snapshot", `get ${period.last.id} PREFIX/`);
  return `${problem}. It may be newer than they are. List a prefix with \`${list}\` and the same --stack or --from`;
}
