import { deepEqual, equal, ok } from "assert/strict";
import fc from "fast-check";
import { comparePositions, parseReport } from "../../../../../cli/commands/recover/report";

describe("recover: a server's report", () => {
  it("tells a server without a leader from one that is not responding", () => {
    deepEqual(parseReport("leader \npeer 10.0.0.1:8300\n", "").raft, { leader: "", peers: ["10.0.0.1:8300"] });
    deepEqual(parseReport("leader\r\npeers-file yes\r\n", "").raft, { leader: "", peers: [] });
    equal(parseReport("raft-kib 40\nfree-kib 900\nid \n", "").raft, undefined);
  });

  it("counts a server as forced unless the interrupted run has left its data unchanged", () => {
    const isForced = (output: string): boolean => parseReport(output, "").isForced;

    deepEqual(
      { untouched: isForced(""), stopped: isForced("pending \nunchanged yes\n"), changed: isForced("pending \n") },
      { untouched: false, stopped: false, changed: true },
    );
  });

  it("takes the last entry from the snapshot if the log is empty", () => {
    deepEqual(parseReport("entry 0 0\nentry 4 90\n", "").lastEntry, { term: 4, index: 90 });
    deepEqual(parseReport("entry 5 95\nentry 4 90\n", "").lastEntry, { term: 5, index: 95 });
    equal(parseReport("entry  \n", "").lastEntry, undefined);
  });

  it("orders logs by term, then by index", () => {
    ok(comparePositions({ term: 3, index: 10 }, { term: 2, index: 99 }) > 0);
    ok(comparePositions({ term: 3, index: 9 }, { term: 3, index: 10 }) < 0);
  });

  it("reads any position among unknown lines", async () => {
    const property = fc.property(fc.nat(), fc.nat(), fc.string(), (term, index, noise) => {
      deepEqual(parseReport(`#${noise}\nentry ${term} ${index}\n`, "").lastEntry, { term, index });
    });
    await fc.assert(property, { seed: 1, numRuns: 100 });
  });
});
