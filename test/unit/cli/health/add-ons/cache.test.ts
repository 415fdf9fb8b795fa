import { deepEqual, match, ok } from "assert/strict";
import type { AddOnHealth } from "../../../../../cli/health/add-ons/add-ons";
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
    /** What the API server gets from a pod. */
    readonly getMetrics?: (pod: string) => string;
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
  function inspect(first: Cluster, later = first): Promise<AddOnHealth> {
    let cluster = first;
    const api: KubernetesApi = (_method, path) => {
      const pod = /pods\/(.+):8510\/proxy\/metrics$/.exec(path)?.[1];
      if (pod !== undefined) return Promise.try(() => ({ body: cluster.getMetrics?.(pod) ?? "", time: 0 }));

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
    return inspectCachePods(api, { namespace: "consul", name: "consul-cache", labels: {} }, 0);
  }

  const findProblems = async (first: Cluster, later = first) => (await inspect(first, later)).problems;

  it("names the nodes whose cache has lacked CPU within the last hour, and both requests", async () => {
    const ages: Record<string, number> = { busy: 0, earlier: 3600, yesterday: 3601 };
    const nodes = [...Object.keys(ages), "never"];
    const getMetrics = (pod: string) =>
      pod in ages
        ? `# TYPE consul_cache_overload_age_seconds gauge\nconsul_cache_overload_age_seconds ${ages[pod]}\n`
        : "";

    const { problems, toDo } = await inspect({ nodes, pods: nodes, desired: 4, current: 4, getMetrics });

    deepEqual(problems, []);
    match(
      toDo.join("\n"),
      /^the cache has lacked CPU .* on busy, earlier, and .* agents\.cache\.resources\.requests\.cpu and agents\.resources\.requests\.cpu .*$/,
    );
  });

  it("says that it cannot tell if the API server cannot reach the caches, without trying each", async () => {
    const nodes = Array.from({ length: 200 }, (_, number) => `node-${number}`);
    let requests = 0;
    const getMetrics = (): string => {
      requests++;
      throw new Error("i/o timeout");
    };

    const { problems, toDo } = await inspect({ nodes, pods: nodes, desired: 200, current: 200, getMetrics });

    deepEqual(problems, []);
    match(toDo.join("\n"), /^cannot check whether every cache has enough CPU \(node-0: i\/o timeout.* port 8510 .*$/);
    ok(requests < 40, `${requests} requests`);
  });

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
