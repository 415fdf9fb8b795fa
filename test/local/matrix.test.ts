import { deepEqual, equal, match, ok } from "assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { CellResult } from "../../hack/matrix/cell";
import { faults } from "../../hack/matrix/faults";
import { operations } from "../../hack/matrix/operations";
import { allCells, formatCellId, MatrixRunner } from "../../hack/matrix/runner";
import { mergeResults, parseResults, updateSummaryTable } from "../../hack/matrix/table";
import { buildTool } from "../../hack/tools/build";
import { testedConsul } from "../support/consul-binary";

/** A representative handful of `npm run drill -- matrix`: each fault once, each outcome, and what takes seconds. */
const handful: Readonly<Record<string, CellResult["outcome"] | "done or stopped">> = {
  "setting/killed": "stopped",
  "setting/interrupted": "done",
  "certificates/expired": "done",
  "certificates/twice": "done",
  "tokens/behind": "done",
  "tokens/paused": "stopped",
  // A leader whose disk is full loses the lead sooner or later.
  "snapshot/full": "done or stopped",
  "applications/partitioned": "done",
  "restore/wiped": "done",
  "image/missing": "stopped",
};

describe("operations with faults", function () {
  this.timeout("30m");
  const directory = mkdtempSync(join(tmpdir(), "matrix-"));
  const matrix = new MatrixRunner(directory, "127.91", () => undefined);
  let cells: ReadonlyMap<string, CellResult>;

  before(async function () {
    this.timeout("60m"); // the first build of Consul
    await testedConsul();
    await buildTool("porcupine");
    const wanted = allCells.filter((place) => formatCellId(place) in handful);
    const ran = await matrix.run(wanted, 3, () => undefined);
    cells = new Map(ran.map((cell) => [formatCellId(cell), cell]));
  });

  after(async () => {
    await matrix.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  for (const [name, outcome] of Object.entries(handful)) {
    it(`${name}: ${outcome}`, function () {
      const cell = cells.get(name);
      if (cell?.outcome === "not run") this.skip();
      ok(cell && outcome.split(" or ").includes(cell.outcome), `${cell?.outcome ?? "not run"}: ${cell?.said ?? ""}`);
      ok((cell.history ?? 0) > 100, `only ${cell.history ?? 0} operations in the history`);
      equal(cell.lookupsFailed, 0);
    });
  }
});

describe("what came of operations with faults", () => {
  const records = readFileSync(join(programDir, "hack/matrix/results.md"), "utf8");
  const manual = readFileSync(join(programDir, "docs/faults.md"), "utf8");

  it("is in hack/matrix/results.md and docs/faults.md as the command would write it again", () => {
    equal(mergeResults(records, []), records);
    equal(updateSummaryTable(manual, records), manual);
  });

  it("names every fault as it is done", () => {
    for (const { title, description: means } of Object.values(faults)) {
      ok(manual.replace(/ +/g, " ").includes(`| ${title} | ${means} |`), title);
    }
  });

  it("has a cell for each operation with each fault, and no failed one", () => {
    equal(allCells.length, Object.keys(operations).length * Object.keys(faults).length);
    deepEqual(
      [...parseResults(records).values()].filter(({ outcome }) => outcome === "failed"),
      [],
    );
    for (const { operation, fault } of allCells) {
      const section = records.split(`\n## ${operations[operation]?.title ?? ""}\n`)[1]?.split("\n## ")[0] ?? "";
      const row = section.split("\n").find((line) => line.startsWith(`| ${faults[fault]?.title ?? ""} `)) ?? "";
      match(row, /^\| [^|]+ \| (done|stopped|–|not run yet) +\|/, `${operation}/${fault}`);
    }
  });

  it("keeps the other cells where some are written, and every figure of a cell", () => {
    const place = { operation: "setting", fault: "killed" };
    const cell: CellResult = { ...place, outcome: "stopped", said: "a | b", seconds: 12, writeGap: 1.25, history: 345, lookups: 67, lookupsFailed: 1 }; // prettier-ignore
    const before = parseResults(records);
    const after = parseResults(mergeResults(records, [cell]));
    deepEqual(after.get("setting/killed"), cell);
    for (const [name, one] of before) if (name !== "setting/killed") deepEqual(after.get(name), one);
  });
});
