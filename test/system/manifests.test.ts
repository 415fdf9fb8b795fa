import * as k8s from "@kubernetes/client-node";
import assert from "assert/strict";
import { runFixture } from "../../cli/offline/fixtures";
import { useCleanups } from "../support/runner/cleanup";
import { addRequiredSettings, disableFeatures, editConfigBlock } from "../support/program/edit";
import { Kube, startKubeOrSkip } from "../support/system/kube";
import { isKubernetesObject, Manifest, realNodes } from "../support/system/kube-objects";
import { itWeekly } from "../support/runner/scope";

// Applies the objects of Pulumi.prod.yaml and Pulumi.prod-agents.yaml to a real API server with controllers and
// scheduler. kube-servers.test.ts covers servers on Kubernetes.

const namespace = "consul";
const selector = "app.kubernetes.io/name=consul,app.kubernetes.io/component=agent";

/** A stack's Kubernetes objects and all secret values in them. */
interface RenderedStack {
  readonly objects: readonly Manifest[];
  readonly secrets: ReadonlySet<string>;
}

/** Renders a stack with minReadySeconds of 1. With prod's 10, rolling eleven pods would take two minutes. */
async function renderStack(stack: string, settings: Readonly<Record<string, string>> = {}): Promise<RenderedStack> {
  const { resources, secrets, outputs } = await runFixture(stack, (config) => {
    disableFeatures(config);
    editConfigBlock(config, "agents", (agents) => (agents.updatePace = { maxUnavailable: 1, minReadySeconds: 1 }));
    Object.assign(config, settings, { "consul:exportSecrets": "true" });
    addRequiredSettings(config);
  });
  const sensitive = Object.values(outputs).flatMap(({ value, secret }) => (secret ? [String(value)] : []));
  return {
    objects: resources.filter(isKubernetesObject).map(({ inputs }) => inputs as unknown as Manifest),
    secrets: new Set([...secrets, ...sensitive]),
  };
}

/** Returns the object of a kind, and asserts that there is exactly one. */
function getSingleObject({ objects }: RenderedStack, kind: string): Manifest {
  const [found, ...others] = objects.filter((object) => object.kind === kind);
  assert.ok(found && others.length === 0, `objects of kind ${kind}`);
  return found;
}

const getNamespacedObjects = ({ objects }: RenderedStack) => objects.filter(({ kind }) => kind !== "Namespace");

/** Returns all pod templates of a stack, keyed by the kind and name of their workload. */
function getPodTemplates({ objects }: RenderedStack): Record<string, k8s.V1PodSpec> {
  interface Templated {
    readonly template: { readonly spec: k8s.V1PodSpec };
    readonly jobTemplate: { readonly spec: { readonly template: { readonly spec: k8s.V1PodSpec } } };
  }

  const getPodSpec = ({ kind, spec }: Manifest) =>
    (kind === "CronJob" ? (spec as Templated).jobTemplate.spec : (spec as Templated)).template.spec;
  const createsPods = ({ kind }: Manifest) => ["CronJob", "DaemonSet", "Job", "StatefulSet"].includes(kind);
  // Some names have a generated suffix.
  const getName = ({ kind, metadata }: Manifest) => `${kind} ${metadata.name.replace(/-[0-9a-f]{8}$/, "")}`;
  return Object.fromEntries(objects.filter(createsPods).map((object) => [getName(object), getPodSpec(object)]));
}

describe("client agent manifests on a real API server", function () {
  this.timeout("3m");
  let kube: Kube;
  let core: k8s.CoreV1Api;
  let apps: k8s.AppsV1Api;
  let prod: RenderedStack;
  const defer = useCleanups();

  const listPods = async () => (await core.listNamespacedPod({ namespace, labelSelector: selector })).items;

  /** Sets a pod's Ready condition, as the kubelet does after a readiness probe. */
  const setReady = (name: string, status: "True" | "False") =>
    core.patchNamespacedPodStatus(
      { name, namespace, body: { status: { conditions: [{ type: "Ready", status }] } } },
      k8s.setHeaderOptions("Content-Type", k8s.PatchStrategy.StrategicMergePatch),
    );

  /** Waits until the DaemonSet's rollout is complete. */
  const waitForRollout = () =>
    kube.waitFor("every agent is up to date and ready", async () => {
      const { metadata, status } = await apps.readNamespacedDaemonSet({ namespace, name: "consul-agent" });
      assert.equal(status?.observedGeneration, metadata?.generation);
      assert.notEqual(status?.desiredNumberScheduled, 0);
      assert.equal(status?.updatedNumberScheduled, status?.desiredNumberScheduled);
      assert.equal(status?.numberAvailable, status?.desiredNumberScheduled);
      assert.equal((await listPods()).length, status?.desiredNumberScheduled);
    });

  async function assertOneAgentPerRealNode() {
    const nodes = (await listPods()).map(({ spec }) => spec?.nodeName ?? "").sort();
    assert.deepEqual(nodes, realNodes.map(({ metadata }) => metadata.name).sort(), "nodes with an agent");
  }

  /** Agents are reached at their node's address, which outlives the pod. */
  async function assertHostNetwork() {
    for (const { spec, status } of await listPods()) {
      assert.equal(status?.podIP, status?.hostIP, "the pod IP equals the host IP");
      assert.equal(spec?.nodeName, `cn-hangzhou.${status?.hostIP ?? ""}`);
    }
  }

  async function assertNoServiceAccountToken() {
    for (const { spec } of await listPods()) {
      const projected = spec?.volumes?.filter((volume) => volume.projected) ?? [];
      assert.deepEqual(projected, [], "a service account's token");
    }
  }

  /** A service must be deregistered on the agent that registered it, so only DNS may use other nodes' agents. */
  async function assertAgentServices() {
    const discovery = kube.kubeconfig.makeApiClient(k8s.DiscoveryV1Api);
    const expected = (await listPods())
      .map(({ spec, status }) => [spec?.nodeName, status?.hostIP, true].join(" "))
      .sort();
    const ports = {
      "consul-agent": ["dns-tcp 8600 TCP", "dns-udp 8600 UDP", "http 8500 TCP"],
      "consul-dns": ["dns-tcp 8600 TCP", "dns-udp 8600 UDP", "probe 8500 TCP"],
    };

    for (const [name, expectedPorts] of Object.entries(ports)) {
      const { spec } = await core.readNamespacedService({ namespace, name });
      assert.equal(
        spec?.internalTrafficPolicy,
        name === "consul-agent" ? "Local" : "Cluster",
        `traffic policy of ${name}`,
      );
      await kube.waitFor(
        `${name} has eleven endpoints`,
        async () => {
          const labelSelector = `kubernetes.io/service-name=${name}`;
          const { items } = await discovery.listNamespacedEndpointSlice({ namespace, labelSelector });
          const endpoints = items.flatMap((slice) => slice.endpoints ?? []);
          assert.equal(endpoints.length, 11, `endpoints of ${name}`);

          const actual = endpoints.map(({ nodeName, addresses, conditions }) =>
            [nodeName, ...addresses, conditions?.ready].join(" "),
          );

          assert.deepEqual(actual.sort(), expected);
          for (const slice of items) {
            const actualPorts = slice.ports?.map(
              (port) => `${port.name ?? ""} ${port.port ?? ""} ${port.protocol ?? ""}`,
            );
            assert.deepEqual(actualPorts?.sort(), expectedPorts);
          }
        },
        5,
      );
    }
  }

  /** Read access to ConfigMaps and pods must not expose a secret. */
  async function assertSecretsOnlyInSecrets({ objects, secrets }: RenderedStack) {
    const found: string[] = [];
    for (const object of objects.filter(({ kind }) => kind !== "Secret")) {
      const text = JSON.stringify(await kube.objects.read(structuredClone(object)));
      for (const secret of secrets) {
        // JSON escapes the newlines of a PEM block.
        const forms = [secret, JSON.stringify(secret).slice(1, -1), Buffer.from(secret).toString("base64")];
        if (forms.some((form) => text.includes(form))) found.push(`${object.kind} ${object.metadata.name}`);
      }
    }
    assert.deepEqual(found, [], "objects that leak a secret");
  }

  /** Applies new settings and asserts that at most one agent is unavailable during the rollout. */
  async function assertRollsOneAtATime(next: RenderedStack) {
    const count = await kube.watchPods(namespace, selector);
    assert.equal(count.getMinReady(), 11);
    try {
      assert.deepEqual(await kube.apply(next.objects), []);
      await waitForRollout();
      assert.equal(count.listReady().length, 11);
      assert.equal(count.getMinReady(), 10, "minimum number of ready agents");
    } finally {
      count.stop();
    }
  }

  const listMountedConfigMaps = async () => {
    const names = (await listPods()).map(
      ({ spec }) => spec?.volumes?.find(({ name }) => name === "config")?.configMap?.name ?? "",
    );
    return [...new Set(names)];
  };

  /** Lists the namespace's objects of all kinds that the program or its controllers create. */
  const listNamespaceObjects = async () => {
    const managed = prod.objects.map(({ apiVersion, kind }) => `${apiVersion} ${kind}`);
    const owned = ["v1 Pod", "v1 Endpoints", "apps/v1 ControllerRevision", "discovery.k8s.io/v1 EndpointSlice"];
    const found: string[] = [];

    for (const type of new Set([...managed, ...owned])) {
      const [apiVersion = "", kind = ""] = type.split(" ");
      if (kind === "Namespace") continue;
      const { items } = await kube.objects.list(apiVersion, kind, namespace);
      found.push(...items.map(({ metadata }) => `${kind} ${metadata?.name ?? ""}`));
    }

    return found.sort();
  };

  /** Objects that Kubernetes creates in every namespace. */
  const defaultObjects = ["ConfigMap kube-root-ca.crt", "ServiceAccount default"];

  before(async function () {
    kube = await startKubeOrSkip(this);
    defer(() => kube.stop());
    core = kube.kubeconfig.makeApiClient(k8s.CoreV1Api);
    apps = kube.kubeconfig.makeApiClient(k8s.AppsV1Api);
    prod = await renderStack("prod");
  });

  it("applies without warnings under the program's namespace labels", async () => {
    assert.deepEqual(await kube.apply([getSingleObject(prod, "Namespace")]), []);
    await kube.waitFor("the namespace has its default objects", async () =>
      assert.deepEqual(await listNamespaceObjects(), defaultObjects),
    );
    assert.deepEqual(await kube.apply(prod.objects), []);
    await waitForRollout();
  });

  it("runs one agent on each of the eleven real nodes and none on virtual nodes", assertOneAgentPerRealNode);
  it("runs agents on the host network", assertHostNetwork);
  it("mounts no service account token", assertNoServiceAccountToken);
  it("exposes agents through node-local Services", assertAgentServices);

  it("keeps agents that are not ready in consul-agent, and removes them from consul-dns", async () => {
    const discovery = kube.kubeconfig.makeApiClient(k8s.DiscoveryV1Api);
    const all = (await listPods()).map(({ metadata }) => metadata?.name ?? "");
    await Promise.all(all.map((name) => setReady(name, "False")));

    await kube.waitFor("no agent is ready", async () => {
      const { status } = await apps.readNamespacedDaemonSet({ namespace, name: "consul-agent" });
      assert.equal(status?.numberReady, 0);
    });

    for (const name of ["consul-agent", "consul-dns"]) {
      await kube.waitFor(`the endpoints of ${name} are updated`, async () => {
        const labelSelector = `kubernetes.io/service-name=${name}`;
        const { items } = await discovery.listNamespacedEndpointSlice({ namespace, labelSelector });
        const conditions = items.flatMap(({ endpoints = [] }) => endpoints.map(({ conditions }) => conditions));

        // kube-proxy routes by "ready". "serving" proves that the controller has seen the pods become unready.
        assert.deepEqual(
          conditions.map((condition) => [condition?.serving, condition?.ready]),
          all.map(() => [false, name === "consul-agent"]),
        );
      });
    }

    await Promise.all(all.map((name) => setReady(name, "True")));
    await waitForRollout();
  });

  it("stores secret values only in Secrets", () => assertSecretsOnlyInSecrets(prod));

  it("rolls one pod at a time on a setting change, and rolls back to the original objects", async function () {
    this.timeout("5m");
    const getName = (stack: RenderedStack, kind: string) => getSingleObject(stack, kind).metadata.name;
    const before = getName(prod, "ConfigMap");
    assert.deepEqual(await listMountedConfigMaps(), [before]);

    const changed = await renderStack("prod", { "consul:telemetryRetention": "600s" });
    assert.notEqual(getName(changed, "ConfigMap"), before);
    assert.notEqual(getName(changed, "Secret"), getName(prod, "Secret"));

    await assertRollsOneAtATime(changed);
    assert.deepEqual(await listMountedConfigMaps(), [getName(changed, "ConfigMap")]);

    // Pulumi deletes replaced objects at the end of an update.
    await kube.remove([getSingleObject(prod, "ConfigMap"), getSingleObject(prod, "Secret")]);

    await assertRollsOneAtATime(await renderStack("prod"));
    assert.deepEqual(await listMountedConfigMaps(), [before]);

    await kube.remove([getSingleObject(changed, "ConfigMap"), getSingleObject(changed, "Secret")]);
    const { data } = await core.readNamespacedConfigMap({ namespace, name: before });
    assert.deepEqual(data, getSingleObject(prod, "ConfigMap").data);
    await assertOneAgentPerRealNode();
  });

  it("leaves no orphaned objects after deletion", async () => {
    assert.ok(
      (await listNamespaceObjects()).length > defaultObjects.length + 11 + getNamespacedObjects(prod).length,
      "there is something to delete",
    );
    await kube.remove(getNamespacedObjects(prod));
    await kube.waitFor("only the default objects remain", async () =>
      assert.deepEqual(await listNamespaceObjects(), defaultObjects),
    );
    await kube.remove([getSingleObject(prod, "Namespace")]);
    await assert.rejects(core.readNamespace({ name: namespace }), { code: 404 });
  });

  itWeekly("deploys the same agents to a second cluster without servers", async () => {
    const second = await renderStack("prod-agents");
    assert.deepEqual(await kube.apply(second.objects), []);

    await waitForRollout();
    await assertOneAgentPerRealNode();
    await assertHostNetwork();
    await assertNoServiceAccountToken();
    await assertAgentServices();
    await assertSecretsOnlyInSecrets(second);
    await kube.remove(second.objects);
  });

  it("updates the controller on full nodes, and preempts no pod", async () => {
    const renderController = async (image: string): Promise<Manifest[]> => {
      const { objects } = await renderStack("prod-agents", {
        "consul:agents": JSON.stringify({ controller: { enabled: true, image } }),
        "consul:apps": JSON.stringify([{ name: "orders", namespace: "default", services: ["orders"] }]),
      });
      return objects.filter(
        ({ kind, metadata }) =>
          kind === "Namespace" || metadata.labels?.["app.kubernetes.io/component"] === "controller",
      );
    };
    const rollOut = async (objects: readonly Manifest[]): Promise<void> => {
      assert.deepEqual(await kube.apply(objects), []);
      await kube.waitFor("both replicas are up to date and ready", async () => {
        const { metadata, status } = await apps.readNamespacedDeployment({ namespace, name: "consul-controller" });
        assert.equal(status?.observedGeneration, metadata?.generation);
        assert.deepEqual([status?.replicas, status?.updatedReplicas, status?.readyReplicas], [2, 2, 2]);
      });
    };

    const [first, second] = [await renderController("node:24.1.0"), await renderController("node:24.2.0")];
    await rollOut(first);

    const { items: replicas } = await core.listNamespacedPod({ namespace });
    const fillers = realNodes.map(({ metadata: { name } }): Manifest => {
      const replica = replicas.find(({ spec }) => spec?.nodeName === name);
      const cpu = `${4000 - parseInt(replica?.spec?.containers[0]?.resources?.requests?.cpu ?? "0")}m`;
      const spec = { nodeName: name, containers: [{ name: "app", image: "app:1", resources: { requests: { cpu } } }] };
      return { apiVersion: "v1", kind: "Pod", metadata: { name, namespace: "default" }, spec };
    });
    await kube.apply(fillers);

    await rollOut(second);

    const { items } = await core.listNamespacedPod({ namespace: "default" });
    assert.equal(
      items.filter(({ metadata }) => !metadata?.deletionTimestamp).length,
      fillers.length,
      "pods that remain",
    );
    await kube.remove([...fillers, ...second.filter(({ kind }) => kind !== "Namespace")]);
  });

  describe("Pod Security Standards", () => {
    const levels = ["restricted", "baseline"] as const;

    before(async () => {
      await kube.apply(
        levels.map((name) => ({
          apiVersion: "v1",
          kind: "Namespace",
          metadata: { name, labels: { "pod-security.kubernetes.io/enforce": name } },
        })),
      );
      for (const level of levels) {
        await kube.waitFor(`${level} has its service account`, () =>
          core.readNamespacedServiceAccount({ name: "default", namespace: level }),
        );
      }
    });

    after(() => kube.remove(levels.map((name) => ({ apiVersion: "v1", kind: "Namespace", metadata: { name } }))));

    /** Creates a pod as a dry run. @returns the violations of a level as the API server reports them, if any */
    async function findViolations(level: string, podSpec: k8s.V1PodSpec) {
      const spec = structuredClone(podSpec);
      delete spec.serviceAccountName; // the account does not exist here
      const volumes = (spec.volumes ??= []);

      for (const { name } of spec.containers.flatMap(({ volumeMounts }) => volumeMounts ?? [])) {
        if (volumes.some((volume) => volume.name === name)) continue;
        // A StatefulSet adds this volume from its volumeClaimTemplates.
        volumes.push(Object.assign(new k8s.V1Volume(), { name, persistentVolumeClaim: { claimName: name } }));
      }

      const pod = { apiVersion: "v1", kind: "Pod", metadata: { name: "tried", namespace: level }, spec };
      return kube.objects.create(pod, undefined, "All").then(
        () => undefined,
        (error: unknown) => {
          if (!(error instanceof k8s.ApiException)) throw error;
          const body: unknown = error.body;
          const { message = "" } = (typeof body === "string" ? JSON.parse(body) : body) as { message?: string };
          const [, violations] = /violates PodSecurity "\w+:latest": (.*)$/.exec(message) ?? [];
          if (violations === undefined) throw new Error(`rejected for another reason: ${message}`);
          return violations;
        },
      );
    }

    /** Maps each workload to the strictest level that it meets, or to its violations of "baseline". */
    async function findStrictestLevels(stack: RenderedStack) {
      const found: Record<string, string> = {};
      for (const [name, spec] of Object.entries(getPodTemplates(stack))) {
        if ((await findViolations("restricted", spec)) === undefined) found[name] = "restricted";
        else found[name] = (await findViolations("baseline", spec)) ?? "baseline";
      }
      return found;
    }

    const allFeatures = {
      "consul:apps": JSON.stringify([{ name: "orders", namespace: "shop", services: ["orders"] }]),
      "consul:backups": "{}",
    };

    const agentViolations =
      'host namespaces (hostNetwork=true), hostPath volumes (volume "data"), ' +
      'hostPort (container "consul" uses hostPorts 8301, 8500, 8600)';

    it("requires privileged for agents, which need the host's network, disk and ports", async () => {
      assert.deepEqual(await findStrictestLevels(prod), { "DaemonSet consul-agent": agentViolations });
      const { labels } = getSingleObject(prod, "Namespace").metadata;
      assert.equal(labels?.["pod-security.kubernetes.io/enforce"], "privileged");
    });

    it("would meet baseline without host access, and restricted without the chown init container too", async () => {
      const { "DaemonSet consul-agent": spec } = getPodTemplates(prod);
      assert.ok(spec);

      const bare = structuredClone(spec);
      bare.hostNetwork = false;
      bare.volumes = bare.volumes?.filter(({ hostPath }) => hostPath === undefined) ?? [];
      for (const port of bare.containers.flatMap(({ ports }) => ports ?? [])) delete port.hostPort;
      assert.equal(await findViolations("baseline", bare), undefined);

      delete bare.initContainers;
      assert.equal(await findViolations("restricted", bare), undefined);
    });

    it("meets restricted for all other workloads", async () => {
      const { "DaemonSet consul-agent": agentResult, ...others } = await findStrictestLevels(
        await renderStack("dev", allFeatures),
      );
      assert.equal(agentResult, agentViolations);
      assert.deepEqual(listKinds(others), ["CronJob", "StatefulSet"]);
      assert.deepEqual(new Set(Object.values(others)), new Set(["restricted"]), JSON.stringify(others));
    });

    const listKinds = (found: Record<string, string>) =>
      [...new Set(Object.keys(found).map((name) => name.replace(/ .*/, "")))].sort();
  });
});
