import * as k8s from "@kubernetes/client-node";
import { deepEqual, equal } from "assert/strict";
import { execFile } from "child_process";
import { readFile } from "fs/promises";
import { tmpdir } from "os";
import { join } from "path";
import { promisify } from "util";
import { parse } from "yaml";
import { runFixture } from "../../cli/offline/fixtures";
import { useCleanups } from "../support/runner/cleanup";
import { disableFeatures } from "../support/program/edit";
import { Kube, startKubeOrSkip } from "../support/system/kube";
import { buildZonalVolumes, isKubernetesObject, Manifest } from "../support/system/kube-objects";

// Apps, backups and monitoring on a real API server with the Prometheus Operator's CRDs.

const operator = { version: "v0.85.0", sum: "h1:M5xLCLEoaW2IJfnuCwFzzpL+jSVQu3KGT84Pye+fW8s=" };

/** Loads the CRDs from the operator's release. */
async function loadOperatorCrds(): Promise<Manifest[]> {
  const module = `github.com/prometheus-operator/prometheus-operator@${operator.version}`;
  const { stdout } = await promisify(execFile)("go", ["mod", "download", "-json", module], { cwd: tmpdir() });
  const { Dir, Sum } = JSON.parse(stdout) as { Dir: string; Sum: string };
  equal(Sum, operator.sum);

  const files = ["podmonitors", "servicemonitors", "prometheusrules"].map((name) =>
    join(Dir, "example", "prometheus-operator-crd", `monitoring.coreos.com_${name}.yaml`),
  );

  return Promise.all(files.map(async (file) => parse(await readFile(file, "utf8")) as Manifest));
}

const buildNamespace = (name: string): Manifest => ({ apiVersion: "v1", kind: "Namespace", metadata: { name } });

/** Renders a stack's Kubernetes objects with additional settings. */
async function renderObjects(stack: "prod" | "dev", settings: Record<string, unknown>, removedSettings: string[] = []) {
  const { resources } = await runFixture(stack, (config) => {
    disableFeatures(config);
    for (const [key, value] of Object.entries(settings)) config[`consul:${key}`] = JSON.stringify(value);
    for (const key of removedSettings) Reflect.deleteProperty(config, `consul:${key}`);
  });
  return resources.filter(isKubernetesObject).map(({ inputs }) => inputs as unknown as Manifest);
}

describe("apps, backups and monitoring on a real API server", function () {
  this.timeout("3m");
  let kube: Kube;
  const defer = useCleanups();

  before(async function () {
    kube = await startKubeOrSkip(this);
    defer(() => kube.stop());
    await kube.apply([...(await loadOperatorCrds()), ...["shop", "ops"].map(buildNamespace)]);
    await kube.waitFor("the operator's CRDs are served", async () => {
      const api = kube.kubeconfig.makeApiClient(k8s.CustomObjectsApi);
      for (const plural of ["podmonitors", "servicemonitors", "prometheusrules"]) {
        await api.listClusterCustomObject({ group: "monitoring.coreos.com", version: "v1", plural });
      }
    });
  });

  it("applies alongside agents of servers on ECS", async () => {
    const manifests = await renderObjects("prod", {
      apps: [{ name: "orders", namespace: "shop", services: ["orders"] }],
      backups: {},
      monitoring: { namespace: "ops", labels: { release: "prometheus" } },
    });

    const warnings = await kube.apply(manifests);
    // The Prometheus Operator discovers Endpoints unless the monitor requests EndpointSlices.
    deepEqual(
      warnings.filter((warning) => !warning.includes("Endpoints is deprecated")),
      [],
    );

    const before = await kube.readWithoutStatus(manifests);
    await kube.apply(manifests);
    deepEqual(await kube.readWithoutStatus(manifests), before, "a second apply changes nothing");
  });

  it("defines monitors with no fields that the API server prunes", async () => {
    const api = kube.kubeconfig.makeApiClient(k8s.CustomObjectsApi);
    const manifests = await renderObjects("prod", {
      backups: {},
      monitoring: { namespace: "ops", labels: { release: "prometheus" } },
    });

    const custom = manifests.filter(({ apiVersion }) => apiVersion === "monitoring.coreos.com/v1");
    equal(custom.length, 3);
    for (const { kind, metadata, spec } of custom) {
      const plural = `${kind.toLowerCase()}s`;
      const ref = { group: "monitoring.coreos.com", version: "v1", namespace: "ops", plural, name: metadata.name };
      const stored = (await api.getNamespacedCustomObject(ref)) as { spec: object };
      // The server may add defaults. Every field that was sent must be there.
      const text = JSON.stringify(stripDefaults(stored.spec, spec));
      equal(text, JSON.stringify(stripDefaults(spec, spec)), `${kind} ${metadata.name}`);
    }
  });

  it("applies in a restricted namespace and runs a snapshot pod there", async () => {
    await kube.apply(buildZonalVolumes("alicloud-disk-topology-alltype", "20Gi", 3));
    const manifests = await renderObjects(
      "dev",
      { backups: {}, cluster: { context: "dev", namespace: "consul-dev" } },
      ["agents"],
    );

    deepEqual(await kube.apply(manifests), []);
    const ref = { name: "by-hand", namespace: "consul-dev" };
    const cronJob = manifests.find(({ kind }) => kind === "CronJob")?.spec as { jobTemplate: { spec: object } };
    const { spec } = cronJob.jobTemplate;
    deepEqual(await kube.apply([{ apiVersion: "batch/v1", kind: "Job", metadata: ref, spec }]), []);

    const batch = kube.kubeconfig.makeApiClient(k8s.BatchV1Api);
    await kube.waitFor("the snapshot Job completes", async () => {
      const { status } = await batch.readNamespacedJob(ref);
      equal(status?.succeeded, 1);
    });

    const core = kube.kubeconfig.makeApiClient(k8s.CoreV1Api);
    const claim = await core.readNamespacedPersistentVolumeClaim({ ...ref, name: "consul-snapshots" });
    equal(claim.status?.phase, "Bound");
  });
});

/** Keeps only the fields of a value that the template also has, with sorted keys. */
function stripDefaults(value: unknown, template: unknown): unknown {
  if (Array.isArray(value) && Array.isArray(template)) {
    return value.map((entry, i) => stripDefaults(entry, template[i]));
  }
  if (value === null || typeof value !== "object" || template === null || typeof template !== "object") return value;
  const [actual, expected] = [value as Record<string, unknown>, template as Record<string, unknown>];

  return Object.fromEntries(
    Object.keys(expected)
      .sort()
      .map((key) => [key, stripDefaults(actual[key], expected[key])]),
  );
}
