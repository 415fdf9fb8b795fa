import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { UsageError } from "../../cli/framework/command";
import { formatTable } from "../../cli/framework/output";
import { runUntilInterrupted } from "../../cli/framework/signals";
import { findConsul, wantedConsul } from "../../local/consul-binary";
import { programDir } from "../../local/project-dir";
import { stackConfig } from "../../local/stack-file";
import { buildTool } from "../../tools/build";
import { selectEntries } from "../chosen";
import { consulBefore } from "../consul-before";
import type { Cell } from "./cell";
import { faults } from "./faults";
import { Matrix, nameOf, Place, places } from "./matrix";
import { operations } from "./operations";
import { details, writeOutcomes, writeRecords } from "./table";

export const matrixHelp = `\`matrix\` runs every operation under every fault, each on its own cluster, in about two hours \
on two cores. It records each cell in lab/matrix/results.md and the outcomes in docs/faults.md. Network and disk faults \
need root on Linux. The files of a failed cell are kept in .local/matrix.

Operations: ${Object.keys(operations).join(", ")}
Faults: ${Object.keys(faults).join(", ")}`;

interface MatrixOptions {
  readonly only?: string;
  readonly cell?: string;
  readonly jobs: number;
  readonly json?: boolean;
}

const recordsFile = join(programDir, "lab/matrix/results.md");
const outcomesFile = join(programDir, "docs/faults.md");

const log = (line: string) => console.error(line);

/** Implements `npm run drill -- matrix`. @returns the exit code */
export async function runMatrix({ only = "", cell = "", jobs, json = false }: MatrixOptions): Promise<number> {
  const selected = selectCells(splitList(only), splitList(cell));
  if (!Number.isInteger(jobs) || jobs < 1 || jobs > 50) throw new UsageError("--jobs: expected a number from 1 to 50");
  await buildTools(selected);

  const matrix = new Matrix(join(programDir, ".local", "matrix"), "127.90", log);
  const onCellDone = (result: Cell) => {
    log(`${nameOf(result)}: ${result.outcome} ${result.said}`);
    if (!json) recordCell(result);
  };

  const cells = await runUntilInterrupted(matrix, () => matrix.run(selected, jobs, onCellDone));
  if (typeof cells === "string") {
    log(`${cells}: stopped all clusters`);
    return 130;
  }

  const failed = cells.filter(({ outcome }) => outcome === "failed").length;
  if (json) {
    console.log(JSON.stringify({ ok: failed === 0, cells }, null, 2));
  } else {
    console.log(formatTable(cells.map((result) => [nameOf(result), ...details(result).slice(1)])).join("\n"));
    console.log(failed === 0 ? "\nNo cell failed" : `\n${failed} of ${cells.length} cells failed`);
  }
  return failed === 0 ? 0 : 1;
}

/** Builds the binaries up front, because a cell runs in a network namespace with no route to a module proxy. */
async function buildTools(selected: readonly Place[]): Promise<void> {
  await buildTool("porcupine", log);
  const { version } = await findConsul(wantedConsul(stackConfig("local")), { progress: log });

  const needsPreviousVersion = selected.some(({ operation }) => operations[operation]?.beginning?.earlierVersion);
  if (needsPreviousVersion) await consulBefore(version, log);
}

function recordCell(cell: Cell): void {
  const records = writeRecords(readFileSync(recordsFile, "utf8"), [cell]);

  writeFileSync(recordsFile, records);
  writeFileSync(outcomesFile, writeOutcomes(readFileSync(outcomesFile, "utf8"), records));
}

function splitList(text: string): string[] {
  return text.split(",").filter((name) => name !== "");
}

/** @throws UsageError if a name is unknown */
function selectCells(operationNames: readonly string[], cellNames: readonly string[]): readonly Place[] {
  const allCells = Object.fromEntries(places.map((cell) => [nameOf(cell), cell]));
  const selectedOperations = new Map(selectEntries("operation", operations, operationNames));

  return selectEntries("cell", allCells, cellNames)
    .map(([, cell]) => cell)
    .filter(({ operation }) => selectedOperations.has(operation));
}
