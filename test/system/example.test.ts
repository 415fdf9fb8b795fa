import * as k8s from "@kubernetes/client-node";
import { deepEqual, equal } from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { parseAllDocuments } from "yaml";
import { programDir } from "../../cli/project/paths";
import { useCleanups } from "../support/runner/cleanup";
import { createExampleRepository, runExample } from "../support/program/example";
import { Kube, startKubeOrSkip } from "../support/system/kube";
import { Manifest } from "../support/system/kube-objects";

/** Applies the examples unmodified to a real API server, and checks that Jobs complete and pods become ready. */
describe("the examples on Kubernetes", function () {
  this.timeout(300_000);
  let kube: Kube;
  let directory = "";
  const defer = useCleanups();

  before(async function () {
    kube = await startKubeOrSkip(this);
    defer(() => kube.stop());
    directory = createExampleRepository();
  });

  it("applies the app stack without warnings, completes its config Job and spreads its pods across nodes", async () => {
    const run = await runExample(directory);
    const buildSecret = (app: string): Manifest => ({
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name: `${app}-consul-token`, namespace: "shop" },
      data: { token: Buffer.from("not one").toString("base64") },
    });

    const namespace: Manifest = {
      apiVersion: "v1",
      kind: "Namespace",
      // The example needs no host access, so it must meet the restricted Pod Security Standard.
      metadata: {
        name: "shop",
        labels: { "pod-security.kubernetes.io/enforce": "restricted", "pod-security.kubernetes.io/warn": "restricted" },
      },
    };

    const manifests = run.resources.flatMap(({ type, inputs }): Manifest[] => {
      const [, apiVersion, kind] = /^kubernetes:(?:core\/)?([^:]+):(\w+)$/.exec(type) ?? [];
      return apiVersion === undefined ? [] : [{ ...inputs, apiVersion, kind } as unknown as Manifest];
    });

    deepEqual(manifests.map(({ kind }) => kind).sort(), ["ConfigMap", "ConfigMap", "Deployment", "Job"]);
    deepEqual(await kube.apply([namespace, buildSecret("orders"), buildSecret("orders-config"), ...manifests]), []);

    const batch = kube.kubeconfig.makeApiClient(k8s.BatchV1Api);
    const apps = kube.kubeconfig.makeApiClient(k8s.AppsV1Api);
    await kube.waitFor("the Job completes", async () => {
      const [job] = (await batch.listNamespacedJob({ namespace: "shop" })).items;
      equal(job?.status?.succeeded, 1);
    });

    await kube.waitFor("the Deployment is available", async () => {
      const { status } = await apps.readNamespacedDeployment({ name: "orders", namespace: "shop" });
      equal(status?.availableReplicas, 3);
    });

    const core = kube.kubeconfig.makeApiClient(k8s.CoreV1Api);
    const pods = await core.listNamespacedPod({ namespace: "shop", labelSelector: "app.kubernetes.io/name=orders" });
    equal(new Set(pods.items.map(({ spec }) => spec?.nodeName)).size, 3);
  });

  it("starts the consul-template nginx example in the same namespace", async () => {
    const text = readFileSync(join(programDir, "examples/consul-template/nginx.yaml"), "utf8");
    deepEqual(await kube.apply(parseAllDocuments(text).map((document) => document.toJS() as Manifest)), []);

    const apps = kube.kubeconfig.makeApiClient(k8s.AppsV1Api);
    await kube.waitFor("the Deployment is available", async () => {
      const { status } = await apps.readNamespacedDeployment({ name: "edge", namespace: "shop" });
      equal(status?.availableReplicas, 2);
    });
  });

  it("starts the catalog sync example with only the RBAC permissions that it needs", async () => {
    const name = "consul-sync";
    const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
    const namespace: Manifest = { apiVersion: "v1", kind: "Namespace", metadata: { name, labels } };
    const text = readFileSync(join(programDir, "examples/catalog-sync/sync.yaml"), "utf8");
    const objects = parseAllDocuments(text).map((document) => document.toJS() as Manifest);
    deepEqual(await kube.apply([namespace, ...objects]), []);

    const apps = kube.kubeconfig.makeApiClient(k8s.AppsV1Api);
    await kube.waitFor("the Deployment is available", async () => {
      const { status } = await apps.readNamespacedDeployment({ name: "catalog-sync", namespace: name });
      equal(status?.availableReplicas, 1);
    });

    const reviews = kube.kubeconfig.makeApiClient(k8s.AuthorizationV1Api);
    const isAllowed = async (verb: string, group: string, resource: string) => {
      const spec = {
        user: `system:serviceaccount:${name}:catalog-sync`,
        resourceAttributes: { verb, group, resource, namespace: "shop" },
      };
      const body = Object.assign(new k8s.V1SubjectAccessReview(), { spec });
      return (await reviews.createSubjectAccessReview({ body })).status?.allowed;
    };

    for (const verb of ["get", "list", "watch"]) {
      equal(await isAllowed(verb, "", "services"), true);
      equal(await isAllowed(verb, "discovery.k8s.io", "endpointslices"), true);
    }

    equal(await isAllowed("get", "", "nodes"), true);
    for (const verb of ["create", "update", "patch", "delete"]) equal(await isAllowed(verb, "", "services"), false);
    for (const resource of ["secrets", "configmaps", "pods"]) equal(await isAllowed("get", "", resource), false);
  });
});
