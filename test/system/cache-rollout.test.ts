import * as k8s from "@kubernetes/client-node";
import { deepEqual, ok } from "assert/strict";
import { setTimeout } from "timers/promises";
import { useCleanups } from "../support/runner/cleanup";
import { renderCache, waitForCache } from "../support/system/agent-rollout";
import { Kube, startKubeOrSkip } from "../support/system/kube";
import { realNodes } from "../support/system/kube-objects";

// The cache's own minReadySeconds and maxSurge, against Kubernetes' real DaemonSet controller.

const namespace = "consul";

describe("cache rollout on a real API server", function () {
  this.timeout("10m");
  let kube: Kube;
  const defer = useCleanups();

  before(async function () {
    kube = await startKubeOrSkip(this);
    defer(() => kube.stop());
    await kube.apply([{ apiVersion: "v1", kind: "Namespace", metadata: { name: namespace } }]);
  });

  async function listPods(): Promise<k8s.V1Pod[]> {
    const { items } = await kube.objects.list<k8s.V1Pod>("v1", "Pod", namespace);
    return items.filter(({ metadata }) => metadata?.deletionTimestamp === undefined);
  }

  /** The controller's only timer then fires before the pods of an update that starts now are available. */
  async function restartOnePod(): Promise<void> {
    // The timers of the previous rollout must have fired.
    await setTimeout(22_000);

    const [pod] = await listPods();
    const name = pod?.metadata?.name ?? "";
    await kube.kubeconfig.makeApiClient(k8s.CoreV1Api).deleteNamespacedPod({ namespace, name, gracePeriodSeconds: 0 });

    await kube.waitFor("the node has a ready pod again", async () => {
      const replacement = (await listPods()).find(({ spec }) => spec?.nodeName === pod?.spec?.nodeName);
      ok(replacement?.status?.conditions?.some(({ type, status }) => type === "Ready" && status === "True"));
    });
    await setTimeout(4000);
  }

  it("ends with one updated pod on each node, although a pod became ready just before the update", async () => {
    const [first, second] = [await renderCache("nginx:1"), await renderCache("nginx:2")];
    await kube.apply(first);
    await waitForCache(kube);

    await restartOnePod();
    await kube.apply(second);
    const warnings = await waitForCache(kube, { ready: 90 });

    const images = (await listPods()).map(({ spec }) => spec?.containers[0]?.image);
    deepEqual({ warnings, images }, { warnings: [], images: realNodes.map(() => "nginx:2") });
  });
});
