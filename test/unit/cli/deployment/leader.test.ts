import { equal, rejects } from "assert/strict";
import { once } from "events";
import { setImmediate } from "timers/promises";
import { guardSend, LeaderWatch, NoLeaderError, requireLeader } from "../../../../cli/deployment/leader";
import type { Send } from "../../../../lib/consul/api/client";
import { createOperationLock } from "../../../../lib/consul/lock/operation-lock";

const respond =
  (text: string): Send =>
  (requests) =>
    Promise.resolve(requests.map((request) => ({ request, status: 200, text })));
const [follower, leaderless] = [respond('"10.0.0.1:8300"'), respond('""\n')];
const down: Send = () => Promise.reject(new Error("connection refused"));
const hung = (): Promise<never> => new Promise(() => undefined);

/** @returns also work that is slow: it ends once the nodes have been asked */
function watchNodes(nodes: readonly Send[], waitMs = 20): { watch: LeaderWatch; slowWork: () => Promise<string> } {
  const asked = Promise.withResolvers<undefined>();
  const connect = () => (asked.resolve(undefined), Promise.resolve(nodes));
  return {
    watch: { connect, message: "no leader", slowMs: 1, waitMs },
    slowWork: () => asked.promise.then(() => setImmediate("done")),
  };
}

describe("requireLeader", () => {
  it("asks no node if the work is quick", async () => {
    const watch = { connect: () => Promise.reject(new Error("asked")), message: "", slowMs: 60_000, waitMs: 60_000 };

    equal(await requireLeader(watch, () => Promise.resolve("done")), "done");
  });

  it("abandons the work if no leader appears, without waiting for a node that hangs", async () => {
    let aborted: Promise<unknown> = hung();
    const work = (signal: AbortSignal) => ((aborted = once(signal, "abort")), hung());

    await rejects(requireLeader(watchNodes([hung, down, leaderless]).watch, work), NoLeaderError);
    await aborted;
  });

  it("continues if one node knows the leader", async () => {
    const { watch, slowWork } = watchNodes([leaderless, hung, follower], 60_000);

    equal(await requireLeader(watch, slowWork), "done");
  });

  it("waits for an election", async () => {
    let probes = 0;
    const { watch, slowWork } = watchNodes([(requests) => (probes++ === 0 ? leaderless : follower)(requests)], 60_000);

    equal(await requireLeader(watch, slowWork), "done");
  });

  it("does not blame the leader if no node responds", async () => {
    const { watch, slowWork } = watchNodes([down, hung]);

    equal(await requireLeader(watch, slowWork), "done");
  });

  it("leaves an operation that holds the lock to its own retries", async () => {
    const lock = createOperationLock({
      send: respond('{"Results":[]}'),
      cluster: "",
      activity: "",
      onProgress: () => undefined,
    });
    const slowWork = () => new Promise((resolve) => setTimeout(resolve, 50, "done"));

    await lock.hold();
    try {
      equal(await requireLeader(watchNodes([leaderless], 1).watch, slowWork), "done");
    } finally {
      await lock.release();
    }
  });

  it("guards a client that is also asked for the leader", async () => {
    const send: Send = guardSend(
      (requests) => (requests[0]?.path === "status/leader" ? leaderless(requests) : hung()),
      {
        ...watchNodes([]).watch,
        connect: () => Promise.resolve([send]),
      },
    );

    await rejects(send([{ method: "GET", path: "acl/tokens" }]), /no leader/);
  });
});
