/** The published results. A run replaces only the events and deployments that it measured. */
import { readFileSync, writeFileSync } from "fs";
import { availableParallelism, cpus } from "os";
import { join } from "path";
import { format, resolveConfig } from "prettier";
import { programDir } from "../../cli/project/paths";
import { testedVersion } from "../../test/support/runner/consul-binary";
import { deploymentKeys, formatComparison, formatRemovalTimes, formatSummary, Row } from "./table";

const dataFile = join(programDir, "docs/reference/availability.json");
const manualFile = join(programDir, "docs/reference/availability.md");
const measurementsFile = join(programDir, "docs/contributing/measurements.md");

export function readResults(): Row[] {
  return JSON.parse(readFileSync(dataFile, "utf8")) as Row[];
}

/** @param events the order of the rows. Other events are dropped. */
export function mergeResults(events: readonly string[], stored: readonly Row[], measured: readonly Row[]): Row[] {
  const merged = events.map((event): Row => {
    const find = (rows: readonly Row[]) => rows.find((row) => row.event === event);
    return { event, ...find(stored), ...find(measured) };
  });
  return merged.filter((row) => deploymentKeys.some((key) => row[key] !== undefined));
}

export function describeHost(): string {
  return `Consul ${testedVersion}, ${availableParallelism()} cores of ${cpus()[0]?.model ?? process.arch}`;
}

/** Writes the data, and the tables between their markers in the manual. */
export async function writeResults(rows: readonly Row[]): Promise<void> {
  const omitDetails = (key: string, value: unknown) => (["timeline", "errors"].includes(key) ? undefined : value);
  await writeFormatted(dataFile, JSON.stringify(rows, omitDetails));

  await writeTables(manualFile, { availability: formatSummary(rows) });
  await writeTables(measurementsFile, { removal: formatRemovalTimes(rows), comparison: formatComparison(rows) });
}

async function writeTables(file: string, tablesByMarker: Readonly<Record<string, string>>): Promise<void> {
  let page = readFileSync(file, "utf8");
  for (const [marker, table] of Object.entries(tablesByMarker)) {
    const section = new RegExp(`(?<=<!-- ${marker} -->\\n)[^]*?(?=<!-- /${marker} -->)`);
    page = page.replace(section, () => `\n${table}\n\n`);
  }
  await writeFormatted(file, page);
}

async function writeFormatted(filepath: string, text: string): Promise<void> {
  writeFileSync(filepath, await format(text, { ...(await resolveConfig(filepath)), filepath }));
}
