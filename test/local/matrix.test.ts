import { equal, ok } from "assert/strict";
import { CellResult } from "../support/scenarios/matrix/cell";
import { allCells, formatCellId, MatrixRunner } from "../../hack/matrix/runner";
import { buildTool } from "../../hack/tools/build";
import { resolveTestedConsul } from "../support/runner/consul-binary";
import { useTempDir } from "../support/runner/temp-dir";
import { isWeeklyRun, itWeekly } from "../support/runner/scope";

/** A sample of `npm run drill -- matrix` that covers each fault and each outcome, using cells that take seconds. */
const expectedOutcomes: Readonly<Record<string, CellResult["outcome"] | "done or stopped">> = {
  "setting/killed": "stopped",
  "setting/interrupted": "done",
  "certificates/expired": "done",
  // The operation lock stops the second update.
  "certificates/twice": "stopped",
  "tokens/behind": "done",
  "tokens/paused": "stopped",
  // A leader whose disk is full eventually loses leadership.
  "snapshot/full": "done or stopped",
  "applications/partitioned": "done",
  "restore/wiped": "done",
  "image/missing": "stopped",
  // A server that has never joined knows no token, so only a signal makes it load its corrected certificate.
  "more/clock": "stopped",
};

/** The faults that no other file injects during an operation. Three cells run at a time. */
const releaseCells = ["tokens/behind", "snapshot/full", "more/clock"];

const isSelected = (name: string): boolean => (isWeeklyRun ? name in expectedOutcomes : releaseCells.includes(name));

describe("the fault matrix", function () {
  this.timeout("30m");
  const directory = useTempDir();
  const matrix = new MatrixRunner(directory, "127.91", () => undefined);
  let cells: ReadonlyMap<string, CellResult>;

  before(async function () {
    this.timeout("60m"); // the first run builds Consul
    await resolveTestedConsul();
    await buildTool("porcupine");

    const selected = allCells.filter((id) => isSelected(formatCellId(id)));
    const results = await matrix.run(selected, 3, () => undefined);
    cells = new Map(results.map((cell) => [formatCellId(cell), cell]));
  });

  after(() => matrix.stop());

  for (const [name, outcome] of Object.entries(expectedOutcomes)) {
    const test = releaseCells.includes(name) ? it : itWeekly;

    test(`${name}: ${outcome}`, function () {
      const cell = cells.get(name);
      if (cell?.outcome === "not run") this.skip();
      ok(cell && outcome.split(" or ").includes(cell.outcome), `${cell?.outcome ?? "not run"}: ${cell?.said ?? ""}`);
      ok((cell.history ?? 0) > 100, `only ${cell.history ?? 0} operations in the history`);
      equal(cell.lookupsFailed, 0);
    });
  }
});
