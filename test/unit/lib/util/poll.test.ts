import { deepEqual, equal, rejects } from "assert/strict";
import { Pending, poll, retry } from "../../../../lib/util/poll";

describe("poll", () => {
  const forever = { timeoutMs: Infinity, intervalMs: 0 };
  let checks: number;
  const stayPending = () => new Pending(`check ${++checks}`);

  beforeEach(() => {
    checks = 0;
  });

  it("checks once even without any time", async () => {
    await rejects(poll(stayPending, { ...forever, timeoutMs: 0 }), { message: "check 1" });
  });

  it("does not pause after the last attempt", async () => {
    const waits: string[] = [];
    await rejects(poll(stayPending, { ...forever, maxAttempts: 3, onWait: (reason) => waits.push(reason) }), /check 3/);
    deepEqual(waits, ["check 1", "check 2"]);
  });

  it("ends a pause when it is aborted, and checks no more", async () => {
    const controller = new AbortController();
    const onWait = () => setImmediate(() => controller.abort(new Error("interrupted")));

    await rejects(
      poll(stayPending, { ...forever, intervalMs: 3_600_000, signal: controller.signal, onWait }),
      /interrupted/,
    );
    equal(checks, 1);
  });

  it("does not time out when the system clock jumps", async () => {
    const now = Date.now.bind(Date);
    const waiting = poll(() => (checks < 2 ? stayPending() : "done"), { ...forever, timeoutMs: 3_600_000 });

    Date.now = () => now() + 7_200_000;
    equal(await waiting.finally(() => (Date.now = now)), "done");
  });

  it("retries until an error is permanent", async () => {
    const fail = () => Promise.reject(new Error(++checks < 3 ? "busy" : "denied"));

    await rejects(retry(fail, { ...forever, shouldRetry: (error) => (error as Error).message === "busy" }), /denied/);
    equal(checks, 3);
  });
});
