// Formats lists, counts and diffs of items for terminals and pull request comments, with secrets masked. "Kept" items
// are no longer declared but stay in Consul.

import { createHash } from "crypto";
import { structuredPatch } from "diff";
import { escapeControlCharacters } from "../util/escape";
import { containsKnownSecret, masked, maskLines, textOfItem } from "./mask";
import { bytesOf, ItemRef, pathOf, Value } from "../consul/kinds/model";
import type { Step } from "./step";

/** A difference to display. An undefined value means that the item does not exist. */
export interface Change extends ItemRef {
  readonly before: Value | undefined;
  readonly after: Value | undefined;
  /** Hides both values. */
  readonly secret: boolean;
  readonly reason?: string | undefined;
}

const maxLines = 200;
const maxLinesPerItem = 40;
/** Longer values are shown by size and digest. */
const maxTextLength = 20_000;

export function toChange({ kind, name, declared, record, live, reason }: Step): Change {
  const secret = declared?.secret === true || record?.secret === true;
  return { kind, name, before: live?.value, after: declared?.value, secret, reason };
}

/** An indented list that is safe to print, with a count of what is left out. */
export function formatList(entries: readonly string[], limit = 50): string {
  const lines = entries.slice(0, limit).map((entry) => `  ${escapeControlCharacters(entry, "")}`);
  if (entries.length > limit) lines.push(`  ... and ${entries.length - limit} more`);
  return lines.join("\n");
}

/** A heading with its list, or nothing if the list is empty. */
export function formatSection(heading: string, entries: readonly string[]): string[] {
  return entries.length === 0 ? [] : [escapeControlCharacters(heading, ""), formatList(entries)];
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
  for (const [i, change] of ordered.entries()) {
    if (lines.length >= maxLines) {
      lines.push(`... and ${changes.length - i} more (${formatCounts(ordered.slice(i))})`);
      break;
    }

    const diff = diffLines(change, secrets);
    lines.push(`${symbolOf(change)} ${pathOf(change)}${change.reason ? ` (${change.reason})` : ""}`);
    lines.push(...diff.slice(0, maxLinesPerItem).map((line) => `    ${line}`));
    if (diff.length > maxLinesPerItem) lines.push(`    ... ${diff.length - maxLinesPerItem} more lines not shown`);
  }
  return lines.map((line) => escapeControlCharacters(line, "\t")).join("\n");
}

/** One side of a diff: the text that is compared, and the lines that are printed for it. */
interface Side {
  readonly text: string;
  readonly shown: readonly string[];
}

/** Undefined if the value must be hidden. */
function sideOf({ kind, name }: ItemRef, value: Value | undefined, secrets: readonly string[]): Side | undefined {
  if (value === undefined) return { text: "", shown: [] };

  const text = textOfItem({ kind, name, value });
  const shown = maskLines({ kind, name, value });
  if (!shown || containsKnownSecret(text, secrets)) return undefined;
  if (kind !== "keys" || (typeof value === "string" && text.length <= maxTextLength)) return { text, shown };

  const bytes = bytesOf(value);
  const digest = createHash("sha256").update(bytes).digest("hex").slice(0, 12);
  const summary = `(${typeof value === "string" ? "text" : "binary"} of ${bytes.length} bytes, SHA-256 ${digest}...)`;
  return { text: summary, shown: [summary] };
}

/** Compares the real text and prints the masked lines, so that a changed password still shows as a change. */
function diffLines(change: Change, secrets: readonly string[]): string[] {
  const before = sideOf(change, change.before, secrets);
  const after = sideOf(change, change.after, secrets);
  if (change.secret || !before || !after) return [masked];

  const endingsDiffer = symbolOf(change) === "~" && before.text.endsWith("\n") !== after.text.endsWith("\n");
  const { hunks } = structuredPatch("", "", before.text, after.text, "", "", { context: 1 });

  return hunks.flatMap(({ oldStart, newStart, lines }) => {
    let oldIndex = oldStart - 1;
    let newIndex = newStart - 1;
    return lines.flatMap((line) => {
      if (line.startsWith("\\")) return endingsDiffer ? [line] : [];
      if (line.startsWith("+")) return [`+${after.shown[newIndex++] ?? ""}`];
      if (line.startsWith(" ")) newIndex++;
      return [`${line.charAt(0)}${before.shown[oldIndex++] ?? ""}`];
    });
  });
}
