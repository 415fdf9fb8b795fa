import { deepEqual, match, ok } from "assert/strict";
import { inspectCachePods, isStarting } from "../../../../../cli/health/add-ons/cache";
import type { AgentPod } from "../../../../../lib/update/agents/pod-status";
import type { KubernetesApi } from "../../../../../lib/kubernetes/api";

describe("a cache that is not ready", () => {
  const pod = { phase: "starting", ageSeconds: 30, wasReady: false, overdue: false } as AgentPod;

  it("is no problem during its first start", () => {
    ok(isStarting(pod));
    ok(isStarting({ ...pod, phase: "unready" }));
  });

  it("is a problem if it fails, takes too long, or has been ready before", () => {
    const faults: Partial<AgentPod>[] = [
      { phase: "error" },
      { ageSeconds: 120 },
      { overdue: true },
      { wasReady: true },
    ];
    for (const fault of faults) ok(!isStarting({ ...pod, ...fault }), JSON.stringify(fault));
  });
});

// test/system/agent-rollout.test.ts has the real DaemonSet controller, which cannot be stopped at these moments.
describe("the cache, while nodes come and go", () => {
  interface Cluster {
    readonly nodes: readonly string[];
    /** The nodes that have a pod. */
    readonly pods: readonly string[];
    readonly desired: number;
    readonly current: number;
    /** A node whose pod the autoscaler is evicting. */
    readonly draining?: string;
  }

  const now = new Date(0).toISOString();
  const labels = { "controller-revision-hash": "1" };
  const status = { conditions: [{ type: "Ready", status: "True" }] };

  function listItems(path: string, { nodes, pods, draining }: Cluster): object[] {
    if (path.includes("/controllerrevisions")) return [{ metadata: { labels }, revision: 1 }];

    const taints = [{ key: "ToBeDeletedByClusterAutoscaler" }];
    if (path.includes("/nodes")) {
      return nodes.map((name) => ({ metadata: { name }, spec: name === draining ? { taints } : {}, status }));
    }
    return pods.map((name) => ({
      metadata: { name, labels, creationTimestamp: now, ...(name === draining && { deletionTimestamp: now }) },
      spec: { nodeName: name },
      status,
    }));
  }

  /** The cluster changes to `later` after it has been read once. */
  async function findProblems(first: Cluster, later = first): Promise<readonly string[]> {
    let cluster = first;
    const api: KubernetesApi = (_method, path) => {
      let body: object = { metadata: {}, items: listItems(path, cluster) };
      if (path.includes("/daemonsets/")) {
        const counts = { desiredNumberScheduled: cluster.desired, currentNumberScheduled: cluster.current };
        body = {
          metadata: { generation: 1 },
          spec: { updateStrategy: {} },
          status: { observedGeneration: 1, ...counts },
        };
        cluster = later;
      }
      return Promise.resolve({ body: JSON.stringify(body), time: 0 });
    };
    return (await inspectCachePods(api, { namespace: "consul", name: "consul-cache", labels: {} }, 0)).problems;
  }

  it("has no problem while the DaemonSet still counts a deleted node", async () => {
    deepEqual(await findProblems({ nodes: ["a"], pods: ["a", "deleted"], desired: 2, current: 2 }), []);
  });

  it("has no problem while the autoscaler drains a node", async () => {
    deepEqual(await findProblems({ nodes: ["a", "b"], pods: ["a", "b"], draining: "b", desired: 2, current: 2 }), []);
  });

  it("has no problem in the moment before a new node gets its pod", async () => {
    const joined = { nodes: ["a", "new"], pods: ["a"], desired: 2, current: 1 };
    deepEqual(await findProblems(joined, { ...joined, pods: ["a", "new"], current: 2 }), []);
  });

  it("reports a node that stays without a pod, whether or not a deleted node is still counted", async () => {
    const nodes = ["a", "b"];
    const clusters = [
      { nodes, pods: ["a"], desired: 2, current: 1 },
      { nodes, pods: ["a"], desired: 2, current: 2 },
      { nodes, pods: ["a", "deleted"], desired: 3, current: 2 },
      { nodes, pods: ["a", "deleted"], desired: 2, current: 1 },
    ];
    for (const cluster of clusters) match((await findProblems(cluster)).join(), /^the cache has no pod on 1 of/);
  });
});
