// The admission policies on a real API server. Most pods are dry runs. Their twins go to a namespace without the policies.
import type { V1ValidatingAdmissionPolicy } from "@kubernetes/client-node";
import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import fc from "fast-check";
import { tokenEnvironment } from "../../components/kubernetes/apps/app-access";
import { buildControllerFields, buildFieldRefEnvVar } from "../../components/kubernetes/apps/app-environment";
import { findInjectionApiProblem, getPolicyName } from "../../lib/apps/injection";
import { connectToApi, KubernetesApi } from "../../lib/kubernetes/api";
import { useCleanups } from "../support/runner/cleanup";
import { isWeeklyRun } from "../support/runner/scope";
import { findToolOrSkip } from "../support/runner/tools";
import { applyInjection, buildInjectionObjects } from "../support/system/injection";
import { Kube, startControlPlane } from "../support/system/kube";
import { generatePod, TestContainer, TestPod } from "../support/system/generated-pods";
import { describeCommands } from "./injection/commands";
import { startSidecarWebhook } from "./injection/sidecar-webhook";

const apps = [
  { name: "orders", namespace: "shop", drainSeconds: 10 },
  { name: "slow", namespace: "shop", drainSeconds: 600 },
  { name: "reports", namespace: "shop", drainSeconds: undefined },
  { name: "edge", namespace: "web", drainSeconds: 10 },
] as const;

const orders = { "consul-alicloud/app": "orders" };
const container = (name: string, fields: Partial<TestContainer> = {}) => ({ name, image: "example:1", ...fields });

function buildPod(labels: Record<string, string>, spec: Partial<TestPod["spec"]> = {}, annotations = {}): TestPod {
  return { metadata: { labels, annotations }, spec: { containers: [container("app")], ...spec } };
}

/** Fails unless `after` has every value of `before`. A list must keep its items together, and unchanged if it has grown. */
function assertKeeps(before: unknown, after: unknown, path = ""): void {
  if (typeof before !== "object" || before === null) {
    equal(after, before, path);
    return;
  }

  if (Array.isArray(before) && Array.isArray(after) && after.length > before.length) {
    // Of two variables with the same name, the last one wins.
    const own = path.endsWith("readinessGates") ? after.slice(0, before.length) : after.slice(-before.length);
    deepEqual(own, before, path);
    return;
  }
  for (const [key, value] of Object.entries(before)) {
    assertKeeps(value, (after as Record<string, unknown> | undefined)?.[key], `${path}/${key}`);
  }
}

function listConnected({ spec }: TestPod, app = "orders"): TestContainer[] {
  return spec.containers.filter(({ envFrom }) =>
    envFrom?.some(({ configMapRef, prefix }) => configMapRef?.name === `${app}-consul-access` && !prefix),
  );
}

function sumSleeps({ spec }: TestPod): number {
  return spec.containers.reduce((sum, { lifecycle }) => sum + (lifecycle?.preStop?.sleep?.seconds ?? 0), 0);
}

describe("the label consul-alicloud/app", function () {
  const defer = useCleanups();
  let kube: Kube;
  let api: KubernetesApi;

  async function admit(pod: TestPod, namespace = "shop"): Promise<TestPod> {
    // The volume of the service account's token would have a random name.
    const { body } = await api("POST", `/api/v1/namespaces/${namespace}/pods?dryRun=All&fieldValidation=Strict`, {
      metadata: { name: "pod", ...pod.metadata },
      spec: { automountServiceAccountToken: false, ...pod.spec },
    });
    const { metadata, spec } = JSON.parse(body) as TestPod;
    return { metadata: { labels: metadata.labels ?? {}, annotations: metadata.annotations ?? {} }, spec };
  }

  const admitTwin = (pod: TestPod): Promise<TestPod> => admit(pod, "default");

  before(async function () {
    await findToolOrSkip(this, "kube-apiserver");
    kube = await startControlPlane();
    defer(() => kube.stop());
    api = await connectToApi({ kubeconfig: kube.kubeconfigFile });

    await kube.apply(["shop", "web"].map((name) => ({ apiVersion: "v1", kind: "Namespace", metadata: { name } })));
    await applyInjection(kube, apps);
  });

  it("gives a pod what the complete manifest has", async () => {
    const fields = buildControllerFields(10);
    const env = [
      buildFieldRefEnvVar("POD_IP", "status.podIP"),
      ...tokenEnvironment({ secretName: "orders-consul-token", key: "token" }),
    ];
    const envFrom = [{ configMapRef: { name: "orders-consul-access" } }];
    const complete = buildPod(orders, {
      ...fields.pod,
      containers: [container("app", { env, envFrom, ...fields.container })],
    });

    deepEqual((await admit(buildPod(orders))).spec, (await admitTwin(complete)).spec);
    deepEqual(await admit(complete), await admitTwin(complete));
  });

  it("only adds, is idempotent, and rejects no valid pod of a listed application", async () => {
    const property = fc.property(generatePod(["orders", "slow", "reports"]), async (pod) => {
      const twin = await admitTwin(pod);
      const once = await admit(pod);

      // The application keeps its own time to shut down.
      const { terminationGracePeriodSeconds: grace = 0, ...ownSpec } = twin.spec;
      const addedSleep = sumSleeps(once) - sumSleeps(twin);
      equal(once.spec.terminationGracePeriodSeconds, grace > 86_400 ? grace : grace + addedSleep);
      assertKeeps({ ...twin, spec: ownSpec }, once);

      const hasToken = ({ env = [] }: TestContainer): boolean => env.some(({ name }) => name === "CONSUL_HTTP_TOKEN");
      ok(listConnected(once, pod.metadata.labels?.["consul-alicloud/app"]).some(hasToken));
      deepEqual(once.spec.initContainers, twin.spec.initContainers);

      deepEqual(await admit(once), once);
    });
    await fc.assert(property, { seed: 1, numRuns: isWeeklyRun ? 1000 : 100 });
  });

  it("evaluates nothing for a pod without the label, or in another namespace", async () => {
    const countEvaluations = async () =>
      (await api("GET", "/metrics")).body.match(/^.*admission_policy_check_total{.*/gm);
    const before = await countEvaluations();
    ok(before);

    const unlabelled = buildPod({ "consul-alicloud/role": "invalid" });
    const { spec } = await admit(unlabelled);
    deepEqual((await admit(buildPod(orders), "default")).spec, spec);
    deepEqual((await admit(buildPod({ "consul-alicloud/app": "unknown" }), "default")).spec, spec);

    equal(spec.containers[0]?.env, undefined);
    deepEqual(await countEvaluations(), before);
  });

  it("lets an existing pod get any label", async () => {
    const { spec } = buildPod({});
    await api("POST", "/api/v1/namespaces/shop/pods", { metadata: { name: "old" }, spec });

    for (const app of ["orders", "unknown"]) {
      const metadata = { labels: { "consul-alicloud/app": app } };
      const { body } = await api("PATCH", "/api/v1/namespaces/shop/pods/old", { metadata });
      deepEqual(listConnected(JSON.parse(body) as TestPod), []);
    }
  });

  const drains = {
    "follows drainSeconds": [buildPod({ "consul-alicloud/app": "slow" }), { gates: 1, sleep: 600, grace: 630 }],
    "adds the sleep to a short grace period": [
      buildPod(orders, { terminationGracePeriodSeconds: 5 }),
      { gates: 1, sleep: 10, grace: 15 },
    ],
    "adds no sleep without a grace period": [
      buildPod(orders, { terminationGracePeriodSeconds: 0 }),
      { gates: 1, sleep: 0, grace: 0 },
    ],
    "adds no gate if the application is not followed": [
      buildPod({ "consul-alicloud/app": "reports" }),
      { gates: 0, sleep: 0, grace: 30 },
    ],
    "adds no gate to a worker": [
      buildPod({ ...orders, "consul-alicloud/role": "worker" }),
      { gates: 0, sleep: 0, grace: 30 },
    ],
    "adds no gate to a Job's pod": [
      buildPod(orders, { restartPolicy: "OnFailure" }),
      { gates: 0, sleep: 0, grace: 30 },
    ],
  } as const;
  for (const [title, [pod, expected]] of Object.entries(drains)) {
    it(title, async () => {
      const admitted = await admit(pod);
      const { readinessGates = [], terminationGracePeriodSeconds: grace } = admitted.spec;

      deepEqual({ gates: readinessGates.length, sleep: sumSleeps(admitted), grace }, expected);
    });
  }

  it("selects the container by the label, the token, kubectl's annotation and its position, in that order", async () => {
    const env = tokenEnvironment({ secretName: "orders-consul-token", key: "token" });
    const plain = ["first", "default", "chosen"].map((name) => container(name));
    const all = [...plain, container("holder", { env })];
    const annotate = (name: string) => ({ "kubectl.kubernetes.io/default-container": name });

    const pods = await Promise.all([
      admit(buildPod({ ...orders, "consul-alicloud/container": "chosen" }, { containers: all }, annotate("default"))),
      admit(buildPod(orders, { containers: all }, annotate("default"))),
      admit(buildPod(orders, { containers: plain }, annotate("default"))),
      admit(buildPod(orders, { containers: plain }, annotate("missing"))),
    ]);

    deepEqual(
      pods.flatMap((pod) => listConnected(pod).map(({ name }) => name)),
      ["chosen", "holder", "default", "first"],
    );
  });

  it("connects the container that the label names if a webhook adds it, and changes no other pod twice", async () => {
    const buildMeshed = (labels = {}) => buildPod({ ...orders, ...labels, meshed: "true" });
    const stop = await startSidecarWebhook(kube, { meshed: "true" }, container("added"));

    try {
      const named = buildMeshed({ "consul-alicloud/container": "added" });
      const pods = [await kube.waitFor("the webhook is called", () => admit(named)), await admit(buildMeshed())];

      deepEqual(
        pods.map((pod) => ({
          connected: listConnected(pod).map(({ name }) => name),
          sleep: sumSleeps(pod),
          grace: pod.spec.terminationGracePeriodSeconds,
        })),
        [
          { connected: ["added"], sleep: 10, grace: 40 },
          { connected: ["app"], sleep: 10, grace: 40 },
        ],
      );
    } finally {
      await stop();
    }
  });

  it("tells a chart's hook Job to use the annotation, which connects both of the chart's pods", async () => {
    const job = { restartPolicy: "Never", containers: [container("migrate")] };
    const server = { containers: [container("proxy"), container("app")] };
    const denial = admit(buildPod({ ...orders, "consul-alicloud/container": "app" }, job));
    const [, annotation = ""] = /use the annotation (\S+) instead/.exec(await denial.then(String, String)) ?? [];

    const pods = await Promise.all([job, server].map((spec) => admit(buildPod(orders, spec, { [annotation]: "app" }))));

    deepEqual(
      pods.flatMap((pod) => listConnected(pod).map(({ name }) => name)),
      ["migrate", "app"],
    );
  });

  it("names the valid values of a wrong label", async () => {
    for (const app of ["ordres", "Orders", "edge", ""]) {
      const error = `app=${app} names no application in the namespace shop. .* these: orders, reports, slow$`;
      await rejects(admit(buildPod({ "consul-alicloud/app": app })), new RegExp(error));
    }
    await rejects(admit(buildPod({ ...orders, "consul-alicloud/container": "x" })), /=x names no container .*: app$/);
    await rejects(admit(buildPod({ ...orders, "consul-alicloud/role": "job" })), /role must be worker/);
  });

  it("denies a pod while only the validating policy has its application", async () => {
    const added = buildPod({ "consul-alicloud/app": "added" });
    const envFrom = [{ configMapRef: { name: "added-consul-access" } }];
    const env = tokenEnvironment({ secretName: "added-consul-token", key: "token" });
    const withFields = (fields: Partial<TestContainer>) => ({
      ...added,
      spec: { containers: [container("a", fields)] },
    });

    const objects = buildInjectionObjects([...apps, { name: "added", namespace: "shop", drainSeconds: 10 }]);
    await kube.apply(objects.filter(({ kind }) => kind.startsWith("Validating")));
    await kube.waitFor("the complete manifest is admitted", () => admit(withFields({ env, envFrom })));

    for (const pod of [added, withFields({ env }), withFields({ envFrom })]) {
      await rejects(admit(pod), /has not connected this pod to added\. Try again/);
    }

    await kube.apply(objects);
    const admitted = await kube.waitFor("the pod is admitted", () => admit(added));
    equal(listConnected(admitted, "added").length, 1);
  });

  it("leaves an invalid pod to the API server's own error", async () => {
    for (const containers of [[], undefined]) {
      await rejects(admit(buildPod(orders, { containers })), /spec.containers: Required value/);
    }
    await rejects(admit(buildPod(orders, { containers: [container("")] })), /containers\[0\].name: Required value/);
  });

  it("leaves a static pod alone", async () => {
    const pod = buildPod(orders, { nodeName: "node" }, { "kubernetes.io/config.mirror": "hash" });

    deepEqual(await admit(pod), await admitTwin(pod));
  });

  it("passes the API server's type check", async () => {
    const typeChecking = await kube.waitFor("the policy is checked", async () => {
      const path = `/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/${getPolicyName("consul")}`;
      const { status } = JSON.parse((await api("GET", path)).body) as V1ValidatingAdmissionPolicy;
      ok(status?.typeChecking);
      return status.typeChecking;
    });

    deepEqual(typeChecking, {});
  });

  it("names the version of the API that the cluster serves", async () => {
    equal(await findInjectionApiProblem(api, "v1beta1"), undefined);
    match((await findInjectionApiProblem(api, "v1")) ?? "", /Set consul:agents.injection.apiVersion to v1beta1$/);
  });

  it("stays within CEL's limits with 1,000 applications, and a pod with 5,000 variables", async () => {
    const buildApp = (i: number) => ({ name: `${i}`.padStart(63, "a"), namespace: "shop", drainSeconds: 600 });
    await applyInjection(kube, [buildApp(1000), ...apps, ...Array.from({ length: 999 }, (_, i) => buildApp(i))]);
    const env = Array.from({ length: 1000 }, (_, i) => ({ name: `VARIABLE_${i}`, value: "a" }));
    const containers = ["a", "b", "c", "d", "e"].map((name) => container(name, { env }));

    equal(listConnected(await admit(buildPod(orders, { containers }))).length, 1);
    await rejects(
      admit(buildPod({ "consul-alicloud/app": "x" })),
      /names no application .* one of those listed there$/,
    );
  });

  describeCommands(() => kube);
});
