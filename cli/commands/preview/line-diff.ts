import { diffArrays } from "diff";

/**
 * Returns a line diff. Removed lines start with "-", added lines with "+", and each unchanged run is written as
 * " N lines". There are no line numbers, so adding a line to both texts changes only one count.
 */
export function createLineDiff(from: string, to: string): string {
  const entries = diffArrays(from.split("\n"), to.split("\n")).flatMap(({ added, removed, value }) => {
    if (!added && !removed) return [` ${value.length} lines`];
    return value.map((line) => `${added ? "+" : "-"}${line}`);
  });
  return `${entries.join("\n")}\n`;
}

/**
 * Applies a diff from `createLineDiff`. A line marked for removal is kept if it has changed since the diff was made.
 */
export function applyLineDiff(from: string, diff: string): string {
  const lines = from.split("\n");
  const result: string[] = [];
  let position = 0;

  for (const entry of diff.split("\n").slice(0, -1)) {
    const marker = entry.charAt(0);
    const text = entry.slice(1);

    if (marker === "+") {
      result.push(text);
    } else if (marker === "-") {
      const line = lines[position];
      if (line !== undefined && line !== text) result.push(line);
      position += 1;
    } else {
      const unchangedCount = Number.parseInt(text);
      result.push(...lines.slice(position, position + unchangedCount));
      position += unchangedCount;
    }
  }

  return [...result, ...lines.slice(position)].join("\n");
}
