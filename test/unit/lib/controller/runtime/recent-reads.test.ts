import assert from "assert/strict";
import { RecentReads } from "../../../../../lib/controller/runtime/recent-reads";

describe("the reads that the controller's actions share", () => {
  it("are repeated after a quarter of a second, however often they are used", async () => {
    let now = 0;
    const reads = new RecentReads(() => now);
    const readAt: number[] = [];

    for (; now <= 400; now += 100) readAt.push(await reads.share("leader", () => Promise.resolve(now)));
    assert.deepEqual(readAt, [0, 0, 0, 300, 300]);
  });

  it("do not include a failure, or the result for another key", async () => {
    const reads = new RecentReads(() => 0);
    await reads.share("a", () => Promise.resolve("a"));

    await assert.rejects(
      reads.share("b", () => Promise.reject(new Error("refused"))),
      /refused/,
    );
    assert.equal(await reads.share("b", () => Promise.resolve("b")), "b");
  });
});
