import type { V1Pod } from "@kubernetes/client-node";
import { deepEqual, match } from "assert/strict";
import { queryMisplacedLabels } from "../../../../cli/health/misplaced-labels";
import { appLabel } from "../../../../lib/apps/injection";
import { ApiError, KubernetesApi } from "../../../../lib/kubernetes/api";
import { buildContainer, buildOwnerMetadata, Owner } from "../../../support/controller/pod-objects";

const labels = { [appLabel]: "orders" };
const injected = [{ name: "orders", namespace: "shop", drainSeconds: 10 }];

/** @param workload the fields of a workload that has the label, or the response to the list */
async function query(kind: Owner["kind"], workload: object = {}, container: object = { name: "app" }) {
  const metadata = {
    name: "orders-0",
    namespace: "shop",
    ...buildOwnerMetadata({ kind, name: "orders", revision: 1 }),
  };
  const pod = { metadata, spec: { containers: [container] } } as V1Pod;

  const paths: string[] = [];
  const api: KubernetesApi = (_method, path) => {
    paths.push(path.replace(/\?.*/, ""));
    if (workload instanceof ApiError) return Promise.reject(workload);

    const items = [{ metadata: { name: "orders", labels }, ...workload }];
    return Promise.resolve({ body: JSON.stringify({ metadata: {}, items }), time: 0 });
  };

  const faults = await queryMisplacedLabels(api, { injected, pods: [pod] });
  return { paths, messages: faults.map(({ message }) => message) };
}

describe("a label on a workload", () => {
  const collections = {
    StatefulSet: "/apis/apps/v1/namespaces/shop/statefulsets",
    Rollout: "/apis/argoproj.io/v1alpha1/namespaces/shop/rollouts",
    CloneSet: "/apis/apps.kruise.io/v1alpha1/namespaces/shop/clonesets",
  };
  for (const [kind, path] of Object.entries(collections)) {
    it(`is named on a ${kind}`, async () => {
      const { paths, messages } = await query(kind as Owner["kind"]);

      deepEqual(paths, [path]);
      match(messages.join(), /^the pod shop\/orders-0 is not connected: .* is on \S+\/orders, and not on its pods$/);
    });
  }

  it("is not named if the template has it too, or if the manifest connects the pod", async () => {
    deepEqual((await query("Deployment", { spec: { template: { metadata: { labels } } } })).messages, []);
    deepEqual((await query("Deployment", {}, buildContainer("orders"))).messages, []);
  });

  it("is reported as unchecked without the permission", async () => {
    const { messages } = await query("Deployment", new ApiError(403, "deployments.apps is forbidden"));

    deepEqual(messages, ["cannot check the labels of every workload: deployments.apps is forbidden"]);
  });
});
