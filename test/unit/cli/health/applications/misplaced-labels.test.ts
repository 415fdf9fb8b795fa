import type { V1Pod } from "@kubernetes/client-node";
import { deepEqual, match } from "assert/strict";
import { queryMisplacedLabels } from "../../../../../cli/health/applications/misplaced-labels";
import { appLabel } from "../../../../../lib/apps/injection";
import { ApiError, KubernetesApi } from "../../../../../lib/kubernetes/api";
import { buildContainer, buildOwnerMetadata, Owner } from "../../../../support/controller/pod-objects";

const labels = { [appLabel]: "orders" };
const injected = [{ name: "orders", namespace: "shop", drainSeconds: 10 }];

/** @param workload the fields of a workload that has the label, or the response to the list */
async function query(kind: Owner["kind"], workload: object = {}, container: object = { name: "app" }) {
  const metadata = {
    name: "orders-0",
    namespace: "shop",
    ...buildOwnerMetadata({ kind, name: "orders", revision: 1 }),
  };
  const pod = { metadata, spec: { containers: [container] } } as unknown as V1Pod;

  const paths: string[] = [];
  const api: KubernetesApi = (_method, path) => {
    paths.push(path.replace(/\?.*/, ""));
    if (workload instanceof ApiError) return Promise.reject(workload);

    const items = [{ metadata: { name: "orders", labels }, ...workload }];
    return Promise.resolve({ body: JSON.stringify({ metadata: {}, items }), time: 0 });
  };

  const faults = await queryMisplacedLabels(api, { injected, pods: [pod] });
  return { paths, messages: faults.map(({ message }) => message), fixes: faults.map(({ fix }) => fix) };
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

    deepEqual(messages, ["cannot check the labels of each Deployment: deployments.apps is forbidden"]);
  });

  it("is reported as unchecked if its kind cannot be listed", async () => {
    const { messages } = await query("Rollout", new ApiError(500, "conversion webhook failed"));

    deepEqual(messages, ["cannot check the labels of each Rollout: conversion webhook failed"]);
  });

  it("belongs in the Deployment from which a Rollout takes its template", async () => {
    const { fixes } = await query("Rollout", { spec: { workloadRef: { kind: "Deployment", name: "base" } } });

    deepEqual(fixes, ["Add it to spec.template.metadata.labels of the Deployment base"]);
  });
});

describe("a label on a CronJob or its Job", () => {
  const job = { apiVersion: "batch/v1", kind: "Job", name: "report-29000000", controller: true };
  const pod = { metadata: { name: "report", namespace: "shop", ownerReferences: [job] }, spec: { containers: [] } };
  const labelled = {
    jobs: { metadata: { name: job.name, labels } },
    cronjobs: { metadata: { name: "report", labels } },
  };

  async function listFixes(objects: Record<string, object | undefined>): Promise<string[]> {
    const api: KubernetesApi = (_method, path) => {
      const items = Object.entries(objects).flatMap(([plural, object]) =>
        object && path.includes(`/${plural}?`) ? [object] : [],
      );
      return Promise.resolve({ body: JSON.stringify({ metadata: {}, items }), time: 0 });
    };
    return (await queryMisplacedLabels(api, { injected, pods: [pod as unknown as V1Pod] })).map(({ fix }) => fix);
  }

  it("is named once, with the CronJob's template", async () => {
    for (const objects of [{ jobs: labelled.jobs }, { cronjobs: labelled.cronjobs }, labelled]) {
      deepEqual(await listFixes(objects), ["Add it to the CronJob's spec.jobTemplate.spec.template.metadata.labels"]);
    }
  });

  it("is not named once that template has it", async () => {
    const spec = { jobTemplate: { spec: { template: { metadata: { labels } } } } };

    deepEqual(await listFixes({ cronjobs: { ...labelled.cronjobs, spec } }), []);
  });
});
