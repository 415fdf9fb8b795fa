import { deepEqual, equal, match, rejects } from "assert/strict";
import { waitForAgentReload } from "../../../../../lib/update/agents/reload";
import { ApiError, KubernetesApi } from "../../../../../lib/kubernetes/api";

interface FakeCluster {
  /** The revision that each node reports in the catalog. */
  readonly catalog: Readonly<Record<string, string>>;
  readonly denied?: RegExp;
  readonly secondsSinceChange?: number;
}

const [createdAt, changedAt, later] = ["2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z", "2026-01-02T00:00:01Z"];

function buildPod(name: string, ready = "True", creationTimestamp = createdAt): object {
  return {
    metadata: { name: `agent-${name}`, namespace: "consul", creationTimestamp },
    spec: { nodeName: name },
    status: { conditions: [{ type: "Ready", status: ready }] },
  };
}

/** Polls once, with a Secret at revision "new". */
async function wait({ catalog, denied, secondsSinceChange = 5 }: FakeCluster) {
  const patched: string[] = [];
  const warnings: string[] = [];

  const respond = (path: string): object => {
    if (path.includes("/secrets/")) {
      const metadata = { creationTimestamp: createdAt, managedFields: [{ time: changedAt }] };
      return { metadata, data: { revision: btoa("new\n") } };
    }
    if (path.includes("/proxy/")) {
      return Object.entries(catalog).map(([Node, revision]) => ({ Node, Meta: { "agent-revision": revision } }));
    }
    const items = [buildPod("a"), buildPod("b"), buildPod("down", "False"), buildPod("joined", "True", later)];
    return { metadata: { resourceVersion: "1" }, items };
  };
  const api: KubernetesApi = (method, path) => {
    if (denied?.test(`${method} ${path}`)) return Promise.reject(new ApiError(403, "forbidden"));
    if (method === "PATCH") patched.push(path.replace(/.*agent-/, ""));

    const time = Date.parse(changedAt) + secondsSinceChange * 1000;
    return Promise.resolve({ body: JSON.stringify(respond(path)), time });
  };

  await waitForAgentReload(api, {
    namespace: "consul",
    secretName: "secrets",
    labels: {},
    timeoutMs: 0,
    onProgress: () => undefined,
    onWarning: (message) => warnings.push(message),
  });
  return { patched, warnings: warnings.join("\n") };
}

describe("waitForAgentReload", () => {
  const catalog = { a: "new", b: "new", down: "old" };

  it("annotates the pods from before the change, and waits only for the ready ones", async () => {
    deepEqual(await wait({ catalog }), { patched: ["a", "b", "down"], warnings: "" });
  });

  it("does not need to patch pods", async () => {
    equal((await wait({ catalog, denied: /^PATCH/ })).warnings, "");
  });

  it("names a node that rejected this revision", async () => {
    await rejects(wait({ catalog: { a: "rejected-old", b: "rejected-new" } }), /previous ones: b\. .* logs agent-b/);
  });

  it("names a node that does not reload, also in a later update", async () => {
    await rejects(wait({ catalog: { a: "new", b: "old" }, secondsSinceChange: 3600 }), /in time: waiting for b\./);
  });

  for (const [situation, cluster, reason] of [
    ["the proxy is denied", { catalog, denied: /proxy/ }, /forbidden/],
    ["listing pods is denied", { catalog, denied: /pods\?/ }, /forbidden/],
    ["ACLs hide the nodes", { catalog: {} }, /cannot read nodes/],
    ["a node is not in the catalog", { catalog: { a: "new" } }, /does not list b\./],
  ] as const) {
    it(`waits as long as a reload takes and then warns, if ${situation}`, async () => {
      await rejects(wait(cluster), reason);
      match((await wait({ ...cluster, secondsSinceChange: 121 })).warnings, reason);
    });
  }
});
