import assert from "assert/strict";
import fc from "fast-check";
import { Readable } from "stream";
import { readJsonLines } from "../../../../../lib/controller/runtime/http";

describe("the controller's reader of a watch", () => {
  it("returns each complete line, wherever the chunks end", async () => {
    const property = fc.property(fc.array(fc.json()), fc.integer({ min: 1, max: 50 }), async (lines, size) => {
      const text = `${lines.map((line) => `${line}\n`).join("")}{"cut":`;
      const chunks = Array.from({ length: Math.ceil(text.length / size) }, (_, i) =>
        text.slice(i * size, (i + 1) * size),
      );

      const values: unknown[] = [];
      for await (const value of readJsonLines(Readable.from(chunks))) values.push(value);
      assert.deepEqual(
        values,
        lines.map((line) => JSON.parse(line) as unknown),
      );
    });
    await fc.assert(property, { seed: 1, numRuns: 50 });
  });
});
