// Formats lists, counts and diffs of items with secrets masked. "Kept" items
// are no longer declared but stay in Consul.

import { createHash } from "crypto";
import { structuredPatch } from "diff";
import { escapeControlCharacters } from "../util/escape";
import { hasSecretName, listSecretFields, masked, maskVersions, textOfItem } from "./mask";
import { bytesOf, Item, ItemRef, pathOf, Value } from "../consul/kinds/model";
import type { Step } from "./step";

/** A difference to display. An undefined value means that the item does not exist. */
export interface Change extends ItemRef {
  readonly before: Value | undefined;
  readonly after: Value | undefined;
  /** Hides both values, or only their `secretFields` if those are known. */
  readonly secret: boolean;
  readonly secretFields?: readonly string[] | undefined;
  readonly reason?: string | undefined;
}

export const maxFileWarnings = 100;
const maxItems = 500;
/** Further items are only named. */
const maxLines = 400;
const maxLinesOfWholeValue = 40;
/** Longer values are shown by size and digest. */
const maxTextLength = 20_000;

export function toChange({ kind, name, declared, record, live, reason }: Step): Change {
  const secret = declared?.secret === true || record?.secret === true;
  const secretFields = listSecretFields({ declared, record });
  return { kind, name, before: live?.value, after: declared?.value, secret, secretFields, reason };
}

/** An indented list that is safe to print, with a count of what is left out. */
export function formatList(entries: readonly string[], limit = 50): string {
  const lines = entries.slice(0, limit).map((entry) => `  ${escapeControlCharacters(entry, "")}`);
  if (entries.length > limit) lines.push(`  ... and ${entries.length - limit} more`);
  return lines.join("\n");
}

/** A heading with its list, or nothing if the list is empty. */
export function formatSection(heading: string, entries: readonly string[], limit?: number): string[] {
  return entries.length === 0 ? [] : [escapeControlCharacters(heading, ""), formatList(entries, limit)];
}

/** One message, or none. policy/contents.ts parses this. */
export function formatFileWarnings(warnings: readonly string[]): string[] {
  return warnings.length === 0 ? [] : [`check these files:\n${formatList(warnings, maxFileWarnings)}`];
}

export function formatKept(items: readonly (ItemRef & { readonly reason?: string })[]): string[] {
  return formatSection(
    "Not deleted:",
    items.map((item) => `${pathOf(item)}: ${item.reason ?? "no longer managed"}`),
  );
}

function symbolOf({ before, after }: Change): "+" | "~" | "-" {
  if (before === undefined) return "+";
  return after === undefined ? "-" : "~";
}

/** For example "1 added, 2 removed". policy/contents.ts parses this. */
export function formatCounts(changes: readonly Change[]): string {
  const counts = Object.entries({ "+": "added", "~": "changed", "-": "removed" }).flatMap(([symbol, word]) => {
    const count = changes.filter((change) => symbolOf(change) === symbol).length;
    return count === 0 ? [] : [`${count} ${word}`];
  });
  return counts.join(", ") || "no changes";
}

/** What a sync did, by name only. */
export function formatResult(written: readonly Step[], kept: readonly Step[]): string {
  const deleted = written.filter(({ action }) => action === "delete").map(pathOf);
  return [formatCounts(written.map(toChange)), ...formatSection("Deleted:", deleted), ...formatKept(kept)].join("\n");
}

/** A diff with secrets masked. Deletions come first, so that truncation does not hide them behind other changes. */
export function formatChanges(changes: readonly Change[], secrets: readonly string[]): string {
  const ordered = changes.toSorted((a, b) => Number(a.after !== undefined) - Number(b.after !== undefined));

  const lines: string[] = [];
  for (const change of ordered.slice(0, maxItems)) {
    const diff = lines.length < maxLines ? formatDiff(change, secrets) : [];
    const limit = symbolOf(change) === "~" ? maxLines : maxLinesOfWholeValue;
    lines.push(`${symbolOf(change)} ${pathOf(change)}${change.reason ? ` (${change.reason})` : ""}`);
    lines.push(...diff.slice(0, limit).map((line) => `    ${line}`));
    if (diff.length > limit) lines.push(`    ... ${diff.length - limit} more lines not shown`);
  }

  const rest = ordered.slice(maxItems);
  if (rest.length > 0) lines.push(`... and ${rest.length} more (${formatCounts(rest)})`);
  return lines.map((line) => escapeControlCharacters(line, "\t")).join("\n");
}

/** One side of a diff: the text that is compared, and the lines that are printed for it. */
interface Side {
  readonly text: string;
  readonly shown: readonly string[];
}

function toSide(item: Item, shown: readonly string[] = []): Side {
  const { kind, value } = item;
  const text = textOfItem(item);
  if (kind !== "keys" || (typeof value === "string" && text.length <= maxTextLength)) return { text, shown };

  const bytes = bytesOf(value);
  const digest = createHash("sha256").update(bytes).digest("hex").slice(0, 12);
  const summary = `(${typeof value === "string" ? "text" : "binary"} of ${bytes.length} bytes, SHA-256 ${digest}...)`;
  // The digest of a value with a weak password would let it be guessed.
  return { text: summary, shown: [shown.join("\n") === text ? summary : masked] };
}

/** Compares the real text and prints the masked lines, so that a changed password still shows as a change. */
export function formatDiff(change: Change, secrets: readonly string[]): string[] {
  // The name of a Spring application, such as token-service, does not make its whole document one secret.
  const isNamedSecret = hasSecretName(change) && !/^config\/[^/]+\/data$/.test(change.name);
  if (isNamedSecret || (change.secret && !change.secretFields)) return [masked];

  const items = [change.before, change.after].map((value): Item =>
    value === undefined ? { ...change, kind: "keys", value: "" } : { ...change, value },
  );
  const versions = maskVersions(items, secrets, change.secretFields ?? []);
  const [before, after] = items.map((item, i) => toSide(item, versions[i])) as [Side, Side];

  const isEdit = symbolOf(change) === "~";
  const endingsDiffer = isEdit && before.text.endsWith("\n") !== after.text.endsWith("\n");
  const { hunks } = structuredPatch("", "", before.text, after.text, "", "", { context: 3 });

  return hunks.flatMap(({ oldStart, oldLines, newStart, newLines, lines }) => {
    let oldIndex = oldStart - 1;
    let newIndex = newStart - 1;
    const shown = lines.flatMap((line) => {
      if (line.startsWith("\\")) return endingsDiffer ? [line] : [];
      if (line.startsWith("+")) return [`+${after.shown[newIndex++] ?? ""}`];
      if (line.startsWith(" ")) newIndex++;
      return [`${line.charAt(0)}${before.shown[oldIndex++] ?? ""}`];
    });
    const hasLineNumbers = isEdit && Math.max(oldLines, newLines) > 1;
    return hasLineNumbers ? [`@@ -${oldStart},${oldLines} +${newStart},${newLines} @@`, ...shown] : shown;
  });
}
