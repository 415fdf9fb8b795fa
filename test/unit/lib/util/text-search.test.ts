import { deepEqual } from "assert/strict";
import fc from "fast-check";
import { createSearch } from "../../../../lib/util/text-search";

describe("createSearch", () => {
  it("finds what `includes` finds, in the same order", async () => {
    const texts = fc.array(fc.stringMatching(/^[ab]{0,40}$/), { minLength: 1 });
    const ranges = fc.array(fc.tuple(fc.nat(40), fc.nat(40)));

    const property = fc.property(texts, ranges, (texts, ranges) => {
      const needles = ranges.map(([start, length]) => texts.join("").slice(start, start + length));
      const search = createSearch(needles);

      for (const text of [...texts, ...texts]) {
        const expected = [...new Set(needles)].filter((needle) => needle !== "" && text.includes(needle));
        deepEqual(search(text), expected);
      }
    });
    await fc.assert(property, { seed: 1, numRuns: 300 });
  });
});
