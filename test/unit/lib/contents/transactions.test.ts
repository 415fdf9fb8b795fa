import { deepEqual, ok } from "assert/strict";
import fc from "fast-check";
import { Operation, packOperations, transaction } from "../../../../lib/contents/transactions";

describe("packOperations", () => {
  it("keeps every operation, respects Consul's limits, and does not split a group that fits", async () => {
    const property = fc.property(fc.array(fc.tuple(fc.integer({ min: 1, max: 200 }), fc.nat(8000))), (shapes) => {
      const groups = shapes.map(([length, size], group) =>
        Array.from({ length }, (_, i): Operation => ({
          Verb: "cas",
          Key: `配置/${group}/${i}`,
          Value: "A".repeat(size),
        })),
      );
      const fits = (operations: Operation[], bytes: number): boolean =>
        operations.length <= 128 && Buffer.byteLength(transaction(operations).body ?? "") <= bytes;

      const packed = packOperations(groups);
      deepEqual(packed.flat(), groups.flat());
      ok(packed.every((operations) => fits(operations, 512 << 10)));
      for (const group of groups.filter((group) => fits(group, 500_000))) {
        ok(packed.some((operations) => group.every((operation) => operations.includes(operation))));
      }
    });
    await fc.assert(property, { seed: 1, numRuns: 20 });
  });
});
