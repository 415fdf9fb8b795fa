import { deepEqual, rejects } from "assert/strict";
import { createPodTransport } from "../../../../lib/transport/pod-transport";
import { NonRetryableError } from "../../../../lib/transport/transport";
import { withStandIns } from "../../../support/fake-commands";

describe("the way to servers in pods", () => {
  const way = createPodTransport(3, () => Promise.resolve({ namespace: "consul", context: "test" }));
  /** Calls the way with a kubectl that answers so. */
  const withKubectl = <T>(script: string, call: () => Promise<T>): Promise<T> =>
    withStandIns({ kubectl: `#!/bin/sh\n${script}\n` }, async ({ environment }) => {
      const { PATH } = process.env;
      process.env.PATH = environment.PATH;
      try {
        return await call();
      } finally {
        process.env.PATH = PATH;
      }
    });

  it("lists each wanted pod with what it is, and those that are too many", async () => {
    const pod = (name: string, state: object) => ({
      metadata: { name },
      status: { phase: "Running", containerStatuses: [{ state }] },
    });
    const items = [
      pod("consul-server-3", {}),
      pod("consul-server-0", {}),
      pod("consul-server-1", { waiting: { reason: "CrashLoopBackOff" } }),
    ];
    const listed = await withKubectl(`echo '${JSON.stringify({ items })}'`, () => way.list());
    deepEqual(
      listed.map(({ name, status }) => `${name} ${status}`),
      [
        "consul-server-0 Running",
        "consul-server-1 CrashLoopBackOff",
        "consul-server-2 missing",
        "consul-server-3 Running",
      ],
    );
  });

  it("says which rights are needed where the cluster refuses, and does not try again", async () => {
    const refused = `echo 'Error from server (Forbidden): pods "consul-server-0" is forbidden' >&2; exit 1`;
    const pod = { id: "consul-server-0", name: "consul-server-0", status: "Running" };
    await rejects(
      withKubectl(refused, () => way.run([pod], [])),
      (error: Error) => error instanceof NonRetryableError && /Forbidden.* create pods\/exec/.test(error.message),
    );
  });

  it("takes another failure for an outcome: the next pod can be asked", async () => {
    const pod = { id: "consul-server-0", name: "consul-server-0", status: "Running" };
    const outcomes = await withKubectl("echo 'as played' >&2; exit 1", () => way.run([pod], []));
    deepEqual([...outcomes.values()], [{ problem: "kubectl exec: as played" }]);
  });
});
