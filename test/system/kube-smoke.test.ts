import * as k8s from "@kubernetes/client-node";
import assert from "assert/strict";
import { spawn } from "child_process";
import { once } from "events";
import { existsSync, readdirSync, readFileSync, rmSync } from "fs";
import { dirname } from "path";
import { createInterface } from "readline";
import { Kube, startKubeOrSkip } from "../support/system/kube";
import { buildZonalVolumes, Manifest, realNodes } from "../support/system/kube-objects";

const namespace = "smoke";
const image = "registry.k8s.io/pause:3.10";

/** The pod fields that the restricted Pod Security Standard requires. */
const restricted = { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: "RuntimeDefault" } };
const container = {
  name: "main",
  image,
  securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ["ALL"] } },
};

const buildNamespace = (name: string, level: string): Manifest => ({
  apiVersion: "v1",
  kind: "Namespace",
  metadata: { name, labels: { "pod-security.kubernetes.io/enforce": level, "pod-security.kubernetes.io/warn": level } },
});

function buildDaemonSet(version: string): Manifest {
  const notVirtual = [{ key: "type", operator: "NotIn", values: ["virtual-kubelet"] }];
  return {
    apiVersion: "apps/v1",
    kind: "DaemonSet",
    metadata: { name: "agent", namespace },
    spec: {
      selector: { matchLabels: { app: "agent" } },
      updateStrategy: { type: "RollingUpdate", rollingUpdate: { maxUnavailable: 1 } },
      template: {
        metadata: { labels: { app: "agent" } },
        spec: {
          hostNetwork: true,
          automountServiceAccountToken: false,
          tolerations: [{ operator: "Exists" }],
          affinity: {
            nodeAffinity: {
              requiredDuringSchedulingIgnoredDuringExecution: {
                nodeSelectorTerms: [{ matchExpressions: notVirtual }],
              },
            },
          },
          containers: [{ name: "main", image, env: [{ name: "VERSION", value: version }] }],
        },
      },
    },
  };
}

const statefulSet: Manifest = {
  apiVersion: "apps/v1",
  kind: "StatefulSet",
  metadata: { name: "store", namespace },
  spec: {
    serviceName: "store",
    replicas: 3,
    selector: { matchLabels: { app: "store" } },
    template: {
      metadata: { labels: { app: "store" } },
      spec: {
        containers: [{ name: "main", image, volumeMounts: [{ name: "data", mountPath: "/data" }] }],
        topologySpreadConstraints: [
          {
            maxSkew: 1,
            topologyKey: "topology.kubernetes.io/zone",
            whenUnsatisfiable: "DoNotSchedule",
            labelSelector: { matchLabels: { app: "store" } },
          },
        ],
      },
    },
    volumeClaimTemplates: [
      {
        metadata: { name: "data" },
        spec: {
          accessModes: ["ReadWriteOnce"],
          storageClassName: "disk",
          resources: { requests: { storage: "20Gi" } },
        },
      },
    ],
  },
};

const job: Manifest = {
  apiVersion: "batch/v1",
  kind: "Job",
  metadata: { name: "once", namespace },
  spec: {
    template: {
      spec: { restartPolicy: "Never", automountServiceAccountToken: false, containers: [{ name: "main", image }] },
    },
  },
};

describe("the test Kubernetes cluster", function () {
  this.timeout("3m");
  let kube: Kube;
  let core: k8s.CoreV1Api;
  let apps: k8s.AppsV1Api;

  const listPods = async (app: string) =>
    (await core.listNamespacedPod({ namespace, labelSelector: `app=${app}` })).items;
  const isReady = ({ metadata, status }: k8s.V1Pod) =>
    metadata?.deletionTimestamp === undefined &&
    (status?.conditions?.some(({ type, status }) => type === "Ready" && status === "True") ?? false);

  const assertReadyPods = async (app: string, count: number) => {
    const pods = await listPods(app);
    assert.equal(pods.filter(isReady).length, count, `ready pods of ${app}`);
    return pods;
  };

  before(async function () {
    kube = await startKubeOrSkip(this);
    core = kube.kubeconfig.makeApiClient(k8s.CoreV1Api);
    apps = kube.kubeconfig.makeApiClient(k8s.AppsV1Api);
    assert.deepEqual(await kube.apply([buildNamespace(namespace, "privileged")]), []);
  });

  after(async () => {
    await (kube as Kube | undefined)?.stop();
  });

  it("schedules a DaemonSet that tolerates all taints on only the eleven real nodes", async () => {
    assert.deepEqual(await kube.apply([buildDaemonSet("1")]), []);
    const pods = await kube.waitFor("eleven agents are ready", () => assertReadyPods("agent", 11));
    assert.deepEqual(
      pods.map(({ spec }) => spec?.nodeName).sort(),
      realNodes.map(({ metadata }) => metadata.name).sort(),
    );

    for (const { spec, status } of pods) {
      assert.equal(spec?.nodeName, `cn-hangzhou.${status?.hostIP ?? ""}`);
      assert.equal(status?.podIP, status?.hostIP, "a hostNetwork pod has the host's IP");
    }
  });

  it("rolls the DaemonSet one pod at a time if maxUnavailable is 1", async () => {
    const count = await kube.watchPods(namespace, "app=agent");
    assert.equal(count.getMinReady(), 11);
    assert.deepEqual(await kube.apply([buildDaemonSet("2")]), []);

    await kube.waitFor("all agents are updated", async () => {
      const { status } = await apps.readNamespacedDaemonSet({ namespace, name: "agent" });
      assert.equal(status?.observedGeneration, 2);
      assert.equal(status.updatedNumberScheduled, 11);
      assert.equal(status.numberAvailable, 11);
    });

    assert.equal(count.getMinReady(), 10);
    assert.equal(count.listReady().length, 11);

    count.stop();
    for (const { spec } of await listPods("agent")) assert.equal(spec?.containers[0]?.env?.[0]?.value, "2");
  });

  it("binds a StatefulSet's claims in the zones of its pods", async () => {
    assert.deepEqual(await kube.apply([...buildZonalVolumes("disk", "20Gi", 1), statefulSet]), []);
    const pods = await kube.waitFor("three stores are ready", () => assertReadyPods("store", 3));
    const { items } = await core.listNamespacedPersistentVolumeClaim({ namespace });

    assert.deepEqual(items.map(({ metadata, status }) => `${metadata?.name ?? ""} ${status?.phase ?? ""}`).sort(), [
      "data-store-0 Bound",
      "data-store-1 Bound",
      "data-store-2 Bound",
    ]);
    assert.equal(new Set(items.map(({ spec }) => spec?.volumeName)).size, 3);
    for (const { metadata, spec } of pods) {
      const claim = items.find((item) => item.metadata?.name === `data-${metadata?.name ?? ""}`);
      const node = await core.readNode({ name: spec?.nodeName ?? "" });
      assert(claim?.spec?.volumeName?.includes(node.metadata?.labels?.["topology.kubernetes.io/zone"] ?? "?"));
    }
  });

  it("completes a Job", async () => {
    assert.deepEqual(await kube.apply([job]), []);
    await kube.waitFor("the Job is complete", async () => {
      const { status } = await kube.kubeconfig
        .makeApiClient(k8s.BatchV1Api)
        .readNamespacedJob({ namespace, name: "once" });
      assert.equal(status?.succeeded, 1);
      assert(status.conditions?.some(({ type, status }) => type === "Complete" && status === "True"));
    });
  });

  it("mounts a service account token unless automounting is disabled", async () => {
    const findTokenVolumes = (pod?: k8s.V1Pod) =>
      pod?.spec?.volumes?.filter(({ projected }) => projected?.sources?.some((source) => source.serviceAccountToken));
    assert.equal(findTokenVolumes((await listPods("store"))[0])?.length, 1);
    assert.deepEqual(findTokenVolumes((await listPods("agent"))[0]) ?? [], []);
  });

  it("reports unknown fields and Pod Security violations", async () => {
    const strict = buildNamespace("strict", "restricted");
    const buildPod = (name: string, spec: object): Manifest => ({
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name, namespace: "strict" },
      spec: { containers: [container], ...spec },
    });

    assert.deepEqual(await kube.apply([buildPod("good", { securityContext: restricted }), strict]), []);
    await assert.rejects(
      kube.apply([buildPod("bad", { securityContext: restricted, hostNetwork: true })]),
      /^Error: Pod strict bad was rejected: .*violates PodSecurity "restricted:latest": host namespaces \(hostNetwork=true\)/,
    );

    const deployment: Manifest = {
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata: { name: "loose", namespace: "strict" },
      spec: {
        replicas: 0,
        selector: { matchLabels: { app: "loose" } },
        template: { metadata: { labels: { app: "loose" } }, spec: { containers: [{ name: "main", image }] } },
      },
    };

    const [warning, ...others] = await kube.apply([deployment]);
    assert.match(warning ?? "", /^Deployment strict loose: would violate PodSecurity "restricted:latest"/);
    assert.deepEqual(others, []);

    await assert.rejects(
      kube.apply([{ ...job, metadata: { name: "typo", namespace }, spce: {} }]),
      /field not declared/,
    );
  });

  it("leaves no pods in the namespace after the workloads are removed", async () => {
    await kube.remove([buildDaemonSet("2"), statefulSet, job]);
    assert.deepEqual((await core.listNamespacedPod({ namespace })).items, []);
    await kube.remove([buildNamespace(namespace, "privileged")]);
  });

  for (const [scenario, signal] of [
    ["and removes its files on Ctrl-C", "SIGINT"],
    ["even if the parent process is killed", "SIGKILL"],
  ] as const) {
    it(`stops its processes ${scenario}`, async () => {
      const modulePath = JSON.stringify(require.resolve("../support/system/kube"));
      const script = `require(${modulePath}).startKube().then(({ kubeconfigFile }) => {
        console.log(kubeconfigFile); setInterval(() => {}, 1000); })`;
      const child = spawn(process.execPath, ["--require", "sucrase/register/ts", "--eval", script], {
        stdio: ["ignore", "pipe", "inherit"],
      });

      const [line] = (await once(createInterface(child.stdout), "line")) as [string];
      const directory = dirname(line);
      try {
        assert.equal(listProcessesUsing(directory).length, 5);
        child.kill(signal);
        await once(child, "exit");
        const assertNoProcesses = () =>
          Promise.resolve(listProcessesUsing(directory)).then((remaining) => void assert.deepEqual(remaining, []));
        await kube.waitFor("its processes are gone", assertNoProcesses, 10);
        assert.equal(existsSync(directory), signal === "SIGKILL");
      } finally {
        rmSync(directory, { recursive: true, force: true });
      }
    });
  }
});

/** Returns the command lines of local processes that mention a directory. */
function listProcessesUsing(directory: string): string[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .map((pid) => {
      try {
        return readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ");
      } catch {
        return ""; // the process has exited in the meantime
      }
    })
    .filter((command) => command.includes(directory));
}
