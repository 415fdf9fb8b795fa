// Splits the test files between machines, by the durations in test/durations.json.
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";

export type Scope = "core" | "release" | "weekly";

/** Seconds by file name. They are weights: each was measured while other files shared the host. */
type Durations = Record<string, Partial<Record<Scope, number>>>;

export interface Shard {
  /** From 1. */
  readonly index: number;
  readonly count: number;
}

interface PlannedFile {
  readonly name: string;
  readonly tier: string;
}

const durationsFile = join(__dirname, "../../durations.json");

/** For files that have not been measured. */
const assumedSeconds = { quick: 3, slow: 300 };

/** @throws unless the text is like `2/4` */
export function parseShard(text: string): Shard {
  const [index = 0, count = 0] = /^\d{1,2}\/\d{1,2}$/.test(text) ? text.split("/").map(Number) : [];
  if (index < 1 || index > count) throw new Error(`--shard ${text} is invalid: use I/N, with I from 1 to N`);
  return { index, count };
}

export function estimateSeconds({ name, tier }: PlannedFile, scope: Scope, durations: Durations): number {
  const recorded = durations[name] ?? {};
  return recorded[scope] ?? recorded.release ?? recorded.core ?? assumedSeconds[tier === "test" ? "quick" : "slow"];
}

/** Gives each file, longest first, to the shard that has the least work so far. Keeps the order of the files. */
export function selectShard<File extends PlannedFile>(
  files: readonly File[],
  { index, count }: Shard,
  scope: Scope,
  durations = readDurations(),
): File[] {
  const getSeconds = (file: File): number => estimateSeconds(file, scope, durations);

  const totals = Array<number>(count).fill(0);
  const selected = new Set<File>();
  for (const file of files.toSorted((a, b) => getSeconds(b) - getSeconds(a))) {
    const least = Math.min(...totals);
    const shard = totals.indexOf(least);
    totals[shard] = least + getSeconds(file);
    if (shard === index - 1) selected.add(file);
  }
  return files.filter((file) => selected.has(file));
}

export function recordDuration(name: string, scope: Scope, seconds: number): void {
  const durations = readDurations();
  durations[name] = { ...durations[name], [scope]: seconds };

  const sorted = Object.entries(durations).sort(([a], [b]) => (a < b ? -1 : 1));
  writeFileSync(durationsFile, `${JSON.stringify(Object.fromEntries(sorted), undefined, 2)}\n`);
}

export function readDurations(): Durations {
  return JSON.parse(readFileSync(durationsFile, "utf8")) as Durations;
}
