import { deepEqual, equal, rejects } from "assert/strict";
import { createStickyFailover, failOver, selectLastError } from "../../../../lib/util/failover";

describe("failover", () => {
  const hosts = ["a", "b", "c"];
  const selectError = selectLastError("no host");
  let tried: string[];

  const succeedOn = (working: string) => (host: string) => {
    tried.push(host);
    return Promise.resolve(host === working ? host : new Error(`${host} is down`));
  };

  beforeEach(() => {
    tried = [];
  });

  it("stops at the first success", async () => {
    equal(await failOver(hosts, succeedOn("b"), selectError), "b");
    deepEqual(tried, ["a", "b"]);
  });

  it("reports the last error, or that there was nothing to try", async () => {
    await rejects(failOver(hosts, succeedOn("none"), selectError), /c is down/);
    await rejects(failOver([], succeedOn("a"), selectError), /no host/);
  });

  it("does not continue after an error that is thrown", async () => {
    await rejects(
      failOver(hosts, (host) => Promise.reject(new Error(`denied on ${host}`)), selectError),
      /denied on a/,
    );
  });

  it("starts with the host that last worked, even if it is listed beyond the limit", async () => {
    const sticky = createStickyFailover<string, string>((host) => host, 2);
    await sticky(["b", "c"], succeedOn("c"), selectError);
    await rejects(sticky(hosts, succeedOn("b"), selectError), /a is down/);
    await sticky(hosts, succeedOn("c"), selectError);

    deepEqual(tried, ["b", "c", "c", "a", "c"]);
  });
});
