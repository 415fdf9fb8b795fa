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
import { resolveTestedConsul } from "../support/consul-binary";

/** A sample of `npm run drill -- matrix` that covers each fault and each outcome, using cells that take seconds. */
const expectedOutcomes: Readonly<Record<string, CellResult["outcome"] | "done or stopped">> = {
  "setting/killed": "stopped",
  "setting/interrupted": "done",
  "certificates/expired": "done",
  "certificates/twice": "done",
  "tokens/behind": "done",
  "tokens/paused": "stopped",
  // A leader whose disk is full eventually loses leadership.
  "snapshot/full": "done or stopped",
  "applications/partitioned": "done",
  "restore/wiped": "done",
  "image/missing": "stopped",
};

describe("the fault matrix", function () {
  this.timeout("30m");
  const directory = mkdtempSync(join(tmpdir(), "matrix-"));
  const matrix = new MatrixRunner(directory, "127.91", () => undefined);
  let cells: ReadonlyMap<string, CellResult>;

  before(async function () {
    this.timeout("60m"); // the first run builds Consul
    await resolveTestedConsul();
    await buildTool("porcupine");

    const selected = allCells.filter((id) => formatCellId(id) in expectedOutcomes);
    const results = await matrix.run(selected, 3, () => undefined);
    cells = new Map(results.map((cell) => [formatCellId(cell), cell]));
  });

  after(async () => {
    await matrix.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  for (const [name, outcome] of Object.entries(expectedOutcomes)) {
    it(`${name}: ${outcome}`, function () {
      const cell = cells.get(name);
      if (cell?.outcome === "not run") this.skip();
      ok(cell && outcome.split(" or ").includes(cell.outcome), `${cell?.outcome ?? "not run"}: ${cell?.said ?? ""}`);
      ok((cell.history ?? 0) > 100, `only ${cell.history ?? 0} operations in the history`);
      equal(cell.lookupsFailed, 0);
    });
  }
});

describe("the recorded results of the fault matrix", () => {
  const resultsDoc = readFileSync(join(programDir, "hack/matrix/results.md"), "utf8");
  const faultsDoc = readFileSync(join(programDir, "docs/faults.md"), "utf8");

  it("are formatted in hack/matrix/results.md and docs/faults.md exactly as the command writes them", () => {
    equal(mergeResults(resultsDoc, []), resultsDoc);
    equal(updateSummaryTable(faultsDoc, resultsDoc), faultsDoc);
  });

  it("describe every fault as it is defined in the code", () => {
    for (const { title, description } of Object.values(faults)) {
      ok(faultsDoc.replace(/ +/g, " ").includes(`| ${title} | ${description} |`), title);
    }
  });

  it("have a cell for every operation and fault, and none has failed", () => {
    equal(allCells.length, Object.keys(operations).length * Object.keys(faults).length);
    deepEqual(
      [...parseResults(resultsDoc).values()].filter(({ outcome }) => outcome === "failed"),
      [],
    );
    for (const { operation, fault } of allCells) {
      const section = resultsDoc.split(`\n## ${operations[operation]?.title ?? ""}\n`)[1]?.split("\n## ")[0] ?? "";
      const row = section.split("\n").find((line) => line.startsWith(`| ${faults[fault]?.title ?? ""} `)) ?? "";
      match(row, /^\| [^|]+ \| (done|stopped|–|not run yet) +\|/, `${operation}/${fault}`);
    }
  });

  it("keep all other cells, and every field of the new one, when a result is merged", () => {
    const cell: CellResult = {
      operation: "setting",
      fault: "killed",
      outcome: "stopped",
      said: "a | b",
      seconds: 12,
      writeGap: 1.25,
      history: 345,
      lookups: 67,
      lookupsFailed: 1,
    };
    const before = parseResults(resultsDoc);

    const after = parseResults(mergeResults(resultsDoc, [cell]));

    deepEqual(after.get("setting/killed"), cell);
    for (const [name, original] of before) {
      if (name !== "setting/killed") deepEqual(after.get(name), original);
    }
  });
});
