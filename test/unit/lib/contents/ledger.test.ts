import { deepEqual, equal } from "assert/strict";
import fc from "fast-check";
import { valueDigest } from "../../../../lib/contents/compare";
import { decodeShard, encodeShard, LedgerRecord, ownerOf, shardOf } from "../../../../lib/contents/ledger";

describe("the contents ledger", () => {
  it("stores any name on one line", async () => {
    const text = fc.oneof(fc.string({ unit: "binary" }), fc.string({ unit: "binary-ascii" }));
    const property = fc.property(text, text, fc.integer({ min: 1 }), (name, stack, index) => {
      const record: LedgerRecord = { owner: ownerOf("consul", stack), kind: "keys", name, folder: name, index };
      const shard = encodeShard([record]);
      deepEqual(decodeShard(shard), [record]);
      deepEqual(
        shard.split("\n").map((line) => line.split("\t").length),
        [3, 4, 1],
      );
    });
    await fc.assert(property, { seed: 1 });
  });

  // These are stored in users' clusters and snapshots. The expected values come from Python's hashlib.
  it("keeps the shard numbers and digests of format 2", () => {
    const item = { kind: "keys", name: "config/limit", value: "5" } as const;
    equal(shardOf(item), 150);
    equal(valueDigest(item), "IqAGqqcE7MuIe0nJ");
  });
});
