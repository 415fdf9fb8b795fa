import { match } from "assert/strict";
import type { KubernetesContext } from "../../../../../cli/commands/doctor/kubernetes-context";
import { checkScheduling } from "../../../../../cli/commands/doctor/pods/scheduling";
import { ApiError, KubernetesApi } from "../../../../../lib/kubernetes/api";
import { buildLabels } from "../../../../../lib/kubernetes/labels";

const requestCpu = (millicores: number) => ({ containers: [{ resources: { requests: { cpu: `${millicores}m` } } }] });

/** Updates DaemonSets from 100m to 200m. @param free the millicores that each node has left now */
async function check(components: readonly string[], free: Readonly<Record<string, number>>): Promise<string> {
  const objects = components.map((component) => ({
    apiVersion: "apps/v1",
    kind: "DaemonSet",
    name: `consul-${component}`,
    manifest: { metadata: {} },
    podTemplate: {
      metadata: { labels: buildLabels(component) },
      spec: { ...requestCpu(200), priorityClassName: "system-node-critical" },
    },
  }));
  const nodes = Object.keys(free).map((name) => ({
    metadata: { name },
    spec: {},
    status: { allocatable: { cpu: "4", pods: "110" } },
  }));
  const pods = Object.entries(free).flatMap(([nodeName, millicores]) => [
    { metadata: {}, spec: { nodeName, ...requestCpu(4000 - 100 * components.length - millicores) } },
    ...components.map((component) => ({
      metadata: { namespace: "consul", labels: buildLabels(component) },
      spec: { nodeName, ...requestCpu(100) },
    })),
  ]);

  const api: KubernetesApi = (method, path) => {
    if (method !== "GET") return Promise.reject(new ApiError(404, "no dry runs"));
    const items = path.startsWith("/api/v1/nodes") ? nodes : pods;
    return Promise.resolve({ body: JSON.stringify({ metadata: {}, items }), time: 0 });
  };
  const findings = await checkScheduling({
    api,
    objects,
    cluster: { namespace: "consul" },
  } as unknown as KubernetesContext);
  return findings.map(({ status, message }) => `${status}: ${message}`).join("\n");
}

// test/system/doctor-kubernetes.test.ts compares these predictions with the real scheduler.
describe("doctor's pod-scheduling check, before the CPU requests rise", () => {
  it("passes if every node has room", async () => {
    match(await check(["agent"], { exact: 100, roomy: 2000 }), /^ok: .*$/);
    match(await check(["agent", "cache"], { exact: 400 }), /^ok: .*$/);
  });

  it("names the nodes on which the agent will preempt a pod", async () => {
    match(
      await check(["agent"], { full: 0, roomy: 100, tight: 99 }),
      /^warn: .* consul-agent will preempt .* on full, tight$/,
    );
  });

  it("names the nodes on which the second pod of the cache will", async () => {
    match(
      await check(["agent", "cache"], { roomy: 400, tight: 399 }),
      /^warn: each update of the cache .* \(tight\): 1 with too little cpu$/,
    );
  });
});
