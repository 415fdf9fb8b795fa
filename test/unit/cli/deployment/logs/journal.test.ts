import { deepEqual } from "assert/strict";
import fc from "fast-check";
import { parseJournal } from "../../../../../cli/deployment/logs/journal";

// For a real journal, see test/system/machine-monitoring/commands.ts.

describe("parsing the journal", () => {
  it("reads both time formats of systemd, messages of several lines, and the cursor", () => {
    const output = [
      "2027-06-01T02:30:00+0000 host consul[8]: panic: no",
      "                                         goroutine 1",
      "-- Boot 5b1e --",
      "2027-06-01T02:31:00+00:00 host systemd[1]: Started",
      "-- cursor: s=1;i=2",
    ];

    deepEqual(parseJournal(`${output.join("\n")}\n`), {
      cursor: "s=1;i=2",
      lines: [
        { time: "2027-06-01T02:30:00.000Z", source: "consul[8]", message: "panic: no" },
        { time: "2027-06-01T02:30:00.000Z", source: "consul[8]", message: "goroutine 1" },
        { time: "2027-06-01T02:31:00.000Z", source: "systemd[1]", message: "Started" },
      ],
    });
  });

  it("keeps any message", async () => {
    const property = fc.property(fc.oneof(fc.string(), fc.constant("-- cursor: x")), (message) => {
      const { lines, cursor } = parseJournal(`2027-06-01T02:30:00+0000 host consul[8]: ${message}\n`);
      deepEqual([lines.map((line) => line.message), cursor], [[message], undefined]);
    });
    await fc.assert(property, { seed: 1 });
  });
});
