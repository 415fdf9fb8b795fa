import { PatchStrategy, V1DaemonSet, V1Pod, V1StatefulSetSpec } from "@kubernetes/client-node";
import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { Check } from "../../cli/report/finding";
import { checkKubernetes, kubernetesCheckIds } from "../../cli/commands/doctor/kubernetes";
import { runFixture } from "../../cli/offline/fixtures";
import { connectToApi } from "../../lib/kubernetes/api";
import { loadSettings } from "../../settings";
import { readProjectFile } from "../support/project/project-files";
import { createTempDir } from "../support/runner/temp-dir";
import { useCleanups } from "../support/runner/cleanup";
import { disableAddOns, editConfigBlock } from "../support/program/edit";
import { Kube, startKubeOrSkip } from "../support/system/kube";
import { isKubernetesObject, Manifest, monitoringCrds, realNodes } from "../support/system/kube-objects";

type CheckedStack = Parameters<typeof checkKubernetes>[0];
const rbac = "rbac.authorization.k8s.io";

async function runStack(stack: string, blocks: Record<string, object> = {}): Promise<CheckedStack> {
  const { resources } = await runFixture(stack, (config) => {
    disableAddOns(config);
    for (const [key, values] of Object.entries(blocks)) {
      editConfigBlock(config, key, (block) => Object.assign(block, values));
    }
  });
  return { settings: loadSettings(), resources, directory: createProjectForTestNodes() };
}

/** The example's servers admit another network than that of the test nodes. */
function createProjectForTestNodes(): string {
  const directory = createTempDir();
  const servers = readProjectFile("Pulumi.prod-servers.yaml").replaceAll("[10.18.0.0/16]", "[10.16.0.0/16]");

  writeFileSync(join(directory, "Pulumi.yaml"), "name: consul\nruntime: nodejs\n");
  writeFileSync(join(directory, "Pulumi.prod-servers.yaml"), servers);
  return directory;
}

function build(apiVersion: string, kind: string, path: string, fields: object = {}, labels = {}): Manifest {
  const [name = "", namespace] = path.split("/").reverse();
  return { apiVersion, kind, metadata: { name, namespace, labels }, ...fields };
}

/** On the host network. */
function buildDaemonSet(path: string, ports: object[], labels: Record<string, string>): Manifest {
  const spec = {
    hostNetwork: true,
    tolerations: [{ operator: "Exists" }],
    containers: [{ name: "main", image: "example:1", ports }],
  };
  const template = { metadata: { labels }, spec };
  return build("apps/v1", "DaemonSet", path, { spec: { selector: { matchLabels: labels }, template } });
}

const listProblems = (checks: readonly Check[]) =>
  checks.filter(({ status }) => status !== "ok").map(({ id, status }) => `${status} ${id}`);
const getMessages = (checks: readonly Check[], id: string) =>
  checks.flatMap((check) => (check.id === id ? check.message : [])).join("\n");

// The tests build on each other: the cluster starts empty, and is repaired step by step.
describe("doctor's Kubernetes checks, on a real API server", function () {
  this.timeout(300_000);
  let kube: Kube;
  let target: CheckedStack;
  const defer = useCleanups();

  before(async function () {
    kube = await startKubeOrSkip(this);
    defer(() => kube.stop());
    target = await runStack("prod-agents", { dns: { clusterIp: "172.21.10.53" } });
  });

  const check = (stack = target, kubeconfig = kube.kubeconfigFile) => checkKubernetes(stack, { kubeconfig });

  /** Controllers and RBAC take a moment to see a change. */
  function expectProblems(expected: readonly string[], stack = target, kubeconfig?: string): Promise<Check[]> {
    const compare = async () => {
      const checks = await check(stack, kubeconfig);
      deepEqual(listProblems(checks), expected, JSON.stringify(checks));
      return checks;
    };
    return kube.waitFor("the checks report the expected problems", compare, 120);
  }

  function editKubeconfig(edit: (config: { clusters: [{ cluster: object }]; users: [{ user: object }] }) => void) {
    const config = JSON.parse(readFileSync(kube.kubeconfigFile, "utf8")) as Parameters<typeof edit>[0];
    edit(config);
    return JSON.stringify(config);
  }

  /** Returns the kubeconfig of a new service account with these cluster-wide rules. */
  async function createIdentity(name: string, rules: object[]): Promise<string> {
    const subjects = [{ kind: "ServiceAccount", name, namespace: "default" }];
    await kube.apply([
      build("v1", "ServiceAccount", `default/${name}`),
      build(`${rbac}/v1`, "ClusterRole", name, { rules }),
      build(`${rbac}/v1`, "ClusterRoleBinding", name, {
        subjects,
        roleRef: { apiGroup: rbac, kind: "ClusterRole", name },
      }),
    ]);

    const api = await connectToApi({ kubeconfig: kube.kubeconfigFile });
    const { body } = await api("POST", `/api/v1/namespaces/default/serviceaccounts/${name}/token`, { spec: {} });
    const { token } = (JSON.parse(body) as { status: { token: string } }).status;
    return editKubeconfig((config) => (config.users[0].user = { token }));
  }

  const conflicts = [
    buildDaemonSet("default/old-consul", [{ containerPort: 8301, protocol: "UDP" }], { app: "old" }),
    build("v1", "Service", "default/other", { spec: { clusterIP: "172.21.10.53", ports: [{ port: 80 }] } }),
  ];

  it("reports every problem in one run, each with a fix", async () => {
    await kube.apply(conflicts);
    await kube.objects.create(build("v1", "Namespace", "consul"), undefined, undefined, "kubectl-create");

    const checks = await expectProblems([
      "fail consul-namespace",
      "fail host-ports",
      ...Array<string>(3).fill("fail app-namespaces"),
      "fail monitoring-crds",
      "fail coredns-import",
      "fail dns-address",
    ]);
    match(
      getMessages(checks, "host-ports"),
      /^DaemonSet default\/old-consul uses the host ports 8301\/UDP in \d+ pods?,/,
    );
    ok(checks.every(({ status, fix }) => status === "ok" || fix));
  });

  it("reports none once they are fixed, and ignores the stack's own objects and other protocols", async () => {
    await kube.remove(conflicts, 240);
    const agentLabels = { "app.kubernetes.io/name": "consul", "app.kubernetes.io/component": "agent" };
    await kube.apply([
      build("v1", "Namespace", "consul", {}, { "pod-security.kubernetes.io/enforce": "privileged" }),
      ...["shop", "web", "monitoring"].map((name) => build("v1", "Namespace", name)),
      ...monitoringCrds,
      build("v1", "ConfigMap", "kube-system/coredns-custom"),
      build("v1", "ConfigMap", "kube-system/coredns", { data: { Corefile: ".:53 {\n}\nimport custom/*.server\n" } }),
      build("v1", "Service", "consul/consul-dns", { spec: { clusterIP: "172.21.10.53", ports: [{ port: 53 }] } }),
      buildDaemonSet("consul/consul-agent", [{ containerPort: 8500 }], agentLabels),
      buildDaemonSet("default/other-ports", [{ containerPort: 8500, protocol: "UDP" }, { containerPort: 8510 }], {
        app: "udp",
      }),
    ]);

    for (const namespace of ["consul", "default"]) {
      const hasPods = async () => ok((await kube.objects.list("v1", "Pod", namespace)).items.length > 0);
      await kube.waitFor(`the DaemonSet in ${namespace} has pods`, hasPods, 120);
    }
    await expectProblems([]);
  });

  it("can run all checks but the permissions and the dry run with the manual's read-only role", async () => {
    const { rules } = parse(readProjectFile("docs/cluster-role-read-only.yaml")) as { rules: object[] };
    const kubeconfig = await createIdentity("pull-requests", rules);
    const listOthers = (checks: readonly Check[]) =>
      checks.filter(({ id }) => id !== "kubernetes-permissions" && id !== "pod-admission");

    for (const stack of [target, await runStack("dev", { agents: { priorityClassName: "missing" } })]) {
      const compare = async () => deepEqual(listOthers(await check(stack, kubeconfig)), listOthers(await check(stack)));
      await kube.waitFor("the role sees what an administrator does", compare);

      const admission = (await check(stack, kubeconfig)).filter(({ id }) => id === "pod-admission");
      ok(admission.every(({ status, advisory }) => status === "ok" || advisory));
    }
  });

  it("reports a pod on the cache's port once the cache is enabled", async () => {
    const blocks = { dns: { clusterIp: "172.21.10.53" }, agents: { cache: { enabled: true } } };
    const checks = await expectProblems(["fail host-ports"], await runStack("prod-agents", blocks));

    match(getMessages(checks, "host-ports"), /other-ports uses the host ports 8510\/TCP .* the cache cannot serve/);
  });

  it("checks the Pod Security level of a namespace that the stack does not create, and stores no pod", async () => {
    const stack = await runStack("prod-agents", { cluster: { namespace: "shop", createNamespace: false } });
    const getStatus = async () => (await check(stack)).find(({ id }) => id === "pod-security")?.status;

    await kube.waitFor("the dry run succeeds", async () => equal(await getStatus(), "ok"));
    deepEqual((await kube.objects.list("v1", "Pod", "shop")).items, []);

    await kube.apply([build("v1", "Namespace", "shop", {}, { "pod-security.kubernetes.io/enforce": "baseline" })]);
    equal(await getStatus(), "fail");
  });

  it("reports nodes that the servers' stack does not admit", async () => {
    const expected = Array<string>(2).fill("fail node-addresses");
    const checks = await expectProblems(expected, { ...target, directory: undefined });

    const messages = getMessages(checks, "node-addresses");
    match(messages, /^(\d+) of \1 nodes cannot reach the servers: 10\.16\./);
    match(messages, /^(\d+) of \1 nodes cannot reach the servers' API: 10\.16\./m);
  });

  it("checks the StorageClass and the PriorityClass", async () => {
    const stack = await runStack("dev", { agents: { priorityClassName: "high" } });
    await expectProblems(["fail priority-class", "fail storage-class"], stack);

    await kube.apply([
      build("scheduling.k8s.io/v1", "PriorityClass", "high", { value: 1 }),
      build("storage.k8s.io/v1", "StorageClass", "alicloud-disk-topology-alltype", { provisioner: "example.com/disk" }),
    ]);
    await expectProblems(["warn storage-class"], stack);
  });

  it("reports unknown, never ok, for what an identity may not read", async () => {
    const checks = await check(target, await createIdentity("nobody", []));
    const listIds = (status: string) => [...new Set(checks.flatMap((item) => (item.status === status ? item.id : [])))];

    deepEqual(listIds("fail"), ["kubernetes-permissions"]);
    deepEqual(listIds("unknown"), [
      "consul-namespace",
      "pod-admission",
      "pod-scheduling",
      "host-ports",
      "node-addresses",
      "app-namespaces",
      "coredns-import",
      "dns-address",
      "terway",
    ]);
    ok(checks.every(({ id, advisory }) => !/^pod-(admission|scheduling)$/.test(id) || advisory));
    equal(checks.find(({ id }) => id === "host-ports")?.permission, "list pods");
    match(
      getMessages(checks, "kubernetes-permissions"),
      /in the namespace shop: .*secrets \(get, create, patch, delete\)/,
    );
  });

  it("names exactly the permissions that are missing", async () => {
    const verbs = ["get", "list", "watch", "create", "patch", "delete"];
    const kubeconfig = await createIdentity("deployer", [
      { apiGroups: ["", "batch", rbac, "monitoring.coreos.com"], resources: ["*"], verbs },
      { apiGroups: ["apps"], resources: ["*"], verbs: verbs.filter((verb) => verb !== "patch") },
    ]);
    const checks = await expectProblems(Array<string>(2).fill("fail kubernetes-permissions"), target, kubeconfig);

    deepEqual(getMessages(checks, "kubernetes-permissions").split("\n"), [
      "missing permissions in the namespace consul: daemonsets.apps (patch)",
      `missing permissions in the cluster: clusterroles.${rbac}/system:auth-delegator (bind)`,
    ]);
  });

  it("requires what the rollout of server pods uses", async () => {
    const stack = await runStack("dev");
    const servers = { ...stack, resources: stack.resources.filter(({ name }) => name.startsWith("consul-server")) };
    const kubeconfig = await createIdentity("without-pods", [
      {
        apiGroups: ["apps", "policy", "networking.k8s.io"],
        resources: ["*"],
        verbs: ["get", "list", "watch", "create", "patch", "delete"],
      },
      {
        apiGroups: [""],
        resources: ["configmaps", "services", "serviceaccounts", "persistentvolumeclaims"],
        verbs: ["*"],
      },
      { apiGroups: [""], resources: ["secrets", "pods/exec"], verbs: ["create", "delete"] },
    ]);

    await kube.waitFor("the permissions are named", async () => {
      const message = getMessages(await check(servers, kubeconfig), "kubernetes-permissions");
      deepEqual(message.split(/: |; /).slice(1).sort(), ["pods (list, watch, get, delete)", "secrets (get, patch)"]);
    });
  });

  it("falls back to the Pod Security label if the identity may not create pods", async () => {
    const stack = await runStack("prod-agents", { cluster: { namespace: "shop", createNamespace: false } });
    const kubeconfig = await createIdentity("reader", [{ apiGroups: ["*"], resources: ["*"], verbs: ["get", "list"] }]);

    await kube.waitFor("the label is reported", async () =>
      match(getMessages(await check(stack, kubeconfig), "pod-security"), /enforces the level baseline in shop/),
    );
  });

  it("requires what the controller's Roles grant, unless the identity may escalate and bind", async () => {
    const stack = await runStack("prod-agents", { agents: { controller: { enabled: true } } });
    const verbs = ["get", "list", "watch", "create", "patch", "delete"];
    const resources = ["namespaces", "configmaps", "secrets", "services", "serviceaccounts", "pods", "resourcequotas"];
    const rules = [
      {
        apiGroups: [""],
        resources: [...resources, "endpoints", "nodes", "persistentvolumeclaims", "pods/exec"],
        verbs,
      },
      { apiGroups: ["apps", "batch", rbac, "scheduling.k8s.io", "monitoring.coreos.com"], resources: ["*"], verbs },
      { apiGroups: [rbac], resources: ["clusterroles"], verbs: ["bind"] },
    ];

    const expected = Array<string>(2).fill("fail kubernetes-permissions");
    const checks = await expectProblems(expected, stack, await createIdentity("without-status", rules));
    deepEqual(getMessages(checks, "kubernetes-permissions").split("\n").sort(), [
      "missing permissions in the namespace shop: pods/status (patch)",
      "missing permissions in the namespace web: pods/status (patch)",
    ]);

    const delegation = { apiGroups: [rbac], resources: ["roles"], verbs: ["escalate", "bind"] };
    await expectProblems([], stack, await createIdentity("delegate", [...rules, delegation]));
  });

  it("requires the API of the label's policies, and the permissions for all four objects", async () => {
    const withApi = (apiVersion: string) =>
      runStack("prod-agents", { agents: { injection: { enabled: true, apiVersion } } });
    const unserved = await expectProblems(["fail injection"], await withApi("v1"));
    equal(unserved.find(({ id }) => id === "injection")?.fix, "Set consul:agents.injection.apiVersion to v1beta1");

    const apiGroups = ["", "apps", "batch", rbac, "policy", "scheduling.k8s.io", "monitoring.coreos.com"];
    const kubeconfig = await createIdentity("without-policies", [{ apiGroups, resources: ["*"], verbs: ["*"] }]);
    const checks = await expectProblems(["fail kubernetes-permissions"], await withApi("v1beta1"), kubeconfig);
    deepEqual(getMessages(checks, "kubernetes-permissions").match(/\w+(?=\.admissionregistration)/g), [
      "mutatingadmissionpolicies",
      "mutatingadmissionpolicybindings",
      "validatingadmissionpolicies",
      "validatingadmissionpolicybindings",
    ]);
  });

  it("finds a Corefile that lacks the import or already has the zone", async () => {
    for (const [Corefile, status] of [
      [".:53 {\n  import custom/*.override\n}\n", "warn"],
      ["consul:53 {\r\n}\r\nimport custom/*.server\r\n", "fail"],
    ]) {
      await kube.apply([build("v1", "ConfigMap", "kube-system/coredns", { data: { Corefile } })]);
      await expectProblems([`${status} coredns-import`]);
    }
  });

  it("reports rejected credentials, and everything else as unknown", async () => {
    const checks = await check(
      target,
      editKubeconfig((config) => (config.users[0].user = { token: "expired" })),
    );

    match(getMessages(checks, "kubernetes-api"), /rejects the credentials/);
    deepEqual(
      listProblems(checks),
      kubernetesCheckIds.map((id, i) => `${i === 0 ? "fail" : "unknown"} ${id}`),
    );
  });
});

// The scheduler and the controllers are the judges: where it matters, a test also deploys the pods.
describe("whether the cluster would admit and schedule the pods of dev", function () {
  this.timeout(300_000);
  let kube: Kube;
  let dev: CheckedStack;
  const defer = useCleanups();
  const [first, , third] = realNodes as [Manifest, Manifest, Manifest];
  const namespace = build("v1", "Namespace", "consul", {}, { "pod-security.kubernetes.io/enforce": "privileged" });

  before(async function () {
    kube = await startKubeOrSkip(this);
    defer(() => kube.stop());
    dev = await runStack("dev");

    await kube.remove(realNodes.slice(2));
  });

  /** Compares the problems of the checks `pod-…`, one on each line. */
  function expectReport(expected: RegExp, stack = dev): Promise<void> {
    return kube.waitFor(
      "the checks report what is expected",
      async () => {
        const checks = await checkKubernetes(stack, { kubeconfig: kube.kubeconfigFile });
        const problems = checks.filter(({ id, status }) => id.startsWith("pod-") && status !== "ok");
        const lines = problems.map(
          ({ id, status, advisory, message }) => `${advisory ? "advisory" : status} ${id}: ${message}`,
        );
        match(lines.join("\n"), expected);
      },
      30,
    );
  }
  const noProblems = /^$/;

  async function withObjects(objects: readonly Manifest[], work: () => Promise<void>): Promise<void> {
    await kube.apply(objects);
    try {
      await work();
    } finally {
      await kube.remove(objects);
    }
  }

  async function patchNode({ metadata: { name } }: Manifest, spec: object): Promise<void> {
    const patch = build("v1", "Node", name, { spec });
    await kube.objects.patch(patch, undefined, undefined, undefined, undefined, PatchStrategy.MergePatch);
  }

  function listManifests({ resources }: CheckedStack, ...kinds: string[]): Manifest[] {
    const manifests = resources.filter(isKubernetesObject).map(({ inputs }) => inputs as Manifest);
    return manifests.filter(({ kind }) => kinds.includes(kind));
  }

  function expectServerPods(expected: { scheduled: number; unschedulable: number }): Promise<void> {
    return kube.waitFor("the scheduler has decided", async () => {
      const { items } = await kube.objects.list<V1Pod>("v1", "Pod", "consul");
      const servers = items.filter(({ metadata }) => metadata?.name?.startsWith("consul-server"));
      const scheduled = servers.filter(({ spec }) => spec?.nodeName).length;
      const unschedulable = servers.filter(({ status }) => status?.conditions?.[0]?.reason === "Unschedulable").length;
      deepEqual({ scheduled, unschedulable }, expected);
    });
  }

  /** Deploys the servers for as long as `work` runs. Zonal volumes would tie them to the nodes of an earlier test. */
  async function withServers(stack: CheckedStack, work: () => Promise<void>): Promise<void> {
    await kube.apply([namespace, ...listManifests(stack, "ServiceAccount", "PersistentVolumeClaim")]);

    const [statefulSet] = structuredClone(listManifests(stack, "StatefulSet")) as [Manifest];
    const spec = statefulSet.spec as V1StatefulSetSpec;
    delete spec.volumeClaimTemplates;
    (spec.template.spec?.volumes as object[]).push({ name: "data", emptyDir: {} });
    await withObjects([statefulSet], work);
  }

  function buildPolicy(resource: string, expression: string): Manifest[] {
    const apiVersion = "admissionregistration.k8s.io/v1";
    const resourceRules = [{ apiGroups: ["*"], apiVersions: ["*"], operations: ["CREATE"], resources: [resource] }];
    const validations = [{ expression, message: "against our rules" }];
    return [
      build(apiVersion, "ValidatingAdmissionPolicy", "rules", {
        spec: { matchConstraints: { resourceRules }, validations },
      }),
      build(apiVersion, "ValidatingAdmissionPolicyBinding", "rules", {
        spec: { policyName: "rules", validationActions: ["Deny"] },
      }),
    ];
  }
  const noHostNetwork = buildPolicy("pods", "!has(object.spec.hostNetwork) || !object.spec.hostNetwork");

  const buildQuota = (hard: object, fields: object = {}): Manifest =>
    build("v1", "ResourceQuota", "consul/team", { spec: { hard, ...fields } });

  it("fails with two nodes, besides the virtual ones", async () => {
    await expectReport(
      /^fail pod-scheduling: StatefulSet consul-server needs 3 nodes, .* but 2 of 4 can take a new pod: 2 virtual.*$/,
    );
  });

  it("only warns if an autoscaler may add the third", async () => {
    const warning = /^warn pod-scheduling: StatefulSet consul-server needs 3 nodes.*$/;
    await withObjects([build("v1", "ConfigMap", "kube-system/cluster-autoscaler-status")], () => expectReport(warning));

    const pool = { name: "elastic", vswitchIds: [], securityGroupIds: [], hasAutoScaling: true };
    await expectReport(warning, { ...dev, listNodePools: () => Promise.resolve([pool]) });
    await expectReport(/^unknown pod-scheduling: .* Cannot check for an autoscaler: denied$/, {
      ...dev,
      listNodePools: () => Promise.reject(new Error("denied")),
    });
  });

  it("passes with three nodes before the namespace exists, and stores nothing", async () => {
    await kube.objects.create(third);
    await expectReport(noProblems);

    const names = (await kube.objects.list("v1", "Namespace")).items.map(({ metadata }) => metadata?.name);
    equal(names.includes("consul"), false);
    for (const kind of ["Pod", "PersistentVolumeClaim"]) deepEqual((await kube.objects.list("v1", kind)).items, []);
  });

  it("reports a policy as unknown before the namespace exists, unless it rejects the namespace", async () => {
    await withObjects(noHostNetwork, () =>
      expectReport(
        /^unknown pod-admission: consul does not exist yet, .* DaemonSet consul-agent .* against our rules$/,
      ),
    );
    await withObjects(buildPolicy("namespaces", "'team' in object.metadata.labels"), () =>
      expectReport(/^fail pod-admission: the API server rejects Namespace consul: .* against our rules$/),
    );
  });

  it("does not fail for a quota of the namespace default", async () => {
    const quota = build("v1", "ResourceQuota", "default/none", { spec: { hard: { pods: "0" } } });
    await withObjects([quota], () => expectReport(/^(advisory pod-admission: .* exceeded quota.*\n?)+$/));
  });

  it("adds up the claims for a quota", async () => {
    await kube.apply([namespace]);
    await expectReport(noProblems);
    await withObjects([buildQuota({ persistentvolumeclaims: "2" })], () =>
      expectReport(/^fail pod-admission: .* persistentvolumeclaims \(needs 4 more, 0 of 2 used\)$/),
    );
  });

  it("agrees with the scheduler on a cordon, and on a taint with and without its toleration", async () => {
    await patchNode(third, { unschedulable: true });
    await expectReport(/^fail pod-scheduling: .* 1 cordoned.*$/);
    await withServers(dev, () => expectServerPods({ scheduled: 2, unschedulable: 1 }));

    await patchNode(third, { unschedulable: false, taints: [{ key: "gpu", effect: "NoSchedule" }] });
    await expectReport(/^fail pod-scheduling: .* 1 with the taint gpu.*$/);
    await withServers(dev, () => expectServerPods({ scheduled: 2, unschedulable: 1 }));

    const tolerant = await runStack("dev", { servers: { tolerations: [{ key: "gpu", operator: "Exists" }] } });
    await expectReport(noProblems, tolerant);
    await withServers(tolerant, () => expectServerPods({ scheduled: 3, unschedulable: 0 }));
    await patchNode(third, { taints: [] });
  });

  const zone = { "topology.kubernetes.io/zone": "cn-hangzhou-h" };
  for (const [title, servers, reason, scheduled, unschedulable] of [
    ["a node selector", { nodeSelector: zone }, "2 without the label topology", 1, 2],
    ["requests that fit no node", { resources: { requests: { cpu: "5" } } }, "3 with too little cpu", 0, 3],
    ["five servers", { count: 5 }, "needs 5 nodes", 3, 2],
  ] as const) {
    it(`agrees with the scheduler on ${title}`, async () => {
      const stack = await runStack("dev", { servers });

      await expectReport(new RegExp(`^fail pod-scheduling: StatefulSet .*${reason}.*$`), stack);
      await withServers(stack, () => expectServerPods({ scheduled, unschedulable }));
    });
  }

  it("counts the pods on a full node only if a server cannot preempt them", async () => {
    const containers = [{ name: "main", image: "example:1", resources: { requests: { cpu: "3900m" } } }];
    const pod = build("v1", "Pod", "default/large", { spec: { nodeName: first.metadata.name, containers } });
    const low = await runStack("dev", { servers: { priorityClassName: "low" } });
    await kube.apply([build("scheduling.k8s.io/v1", "PriorityClass", "low", { value: 0 })]);

    await withObjects([pod], async () => {
      await expectReport(/^fail pod-scheduling: .* 1 with too little cpu.*$/, low);
      await withServers(low, () => expectServerPods({ scheduled: 2, unschedulable: 1 }));

      await expectReport(noProblems);
      await withServers(dev, () => expectServerPods({ scheduled: 3, unschedulable: 0 }));
    });
  });

  describe("with a cache on a node that is nearly full", () => {
    const runWithCache = (cache: object = {}) => runStack("dev", { agents: { cache: { enabled: true, ...cache } } });
    const warning = /^warn pod-scheduling: each update of the cache .* preempt .*: 1 with too little cpu$/;

    function buildApplication(millicores: number): Manifest {
      const containers = [{ name: "main", image: "example:1", resources: { requests: { cpu: `${millicores}m` } } }];
      return build("v1", "Pod", "default/application", { spec: { nodeName: first.metadata.name, containers } });
    }

    async function expectRolledOut(): Promise<void> {
      const { items } = await kube.objects.list<V1DaemonSet>("apps/v1", "DaemonSet", "consul");
      for (const { metadata, status } of items) {
        deepEqual(
          { generation: status?.observedGeneration, updated: status?.updatedNumberScheduled },
          { generation: metadata?.generation, updated: 3 },
        );
        // The DaemonSet controller can stall in an update that starts before the old pods are available.
        equal(status?.numberAvailable, 3);
      }
      equal((await kube.objects.list("v1", "Pod", "consul")).items.length, 6);
    }

    async function rollOut(stack: CheckedStack): Promise<void> {
      await kube.apply(listManifests(stack, "ServiceAccount", "DaemonSet"));
      await kube.waitFor("every node has one up-to-date, available pod of each DaemonSet", expectRolledOut, 120);
    }

    before(() => patchNode(third, { unschedulable: false }));

    it("warns before the first deployment if a second pod of the cache will not fit", async () => {
      const stack = await runWithCache();

      await withObjects([buildApplication(3750)], () => expectReport(warning, stack));
    });

    for (const [freeMillicores, isPreempted] of [
      [50, true],
      [100, false],
    ] as const) {
      it(`agrees with the scheduler on an update from a request of 200m, with ${freeMillicores}m free`, async () => {
        const deployed = await runWithCache({ resources: { requests: { cpu: "200m" } } });
        const updated = await runWithCache({ image: "nginx:next" });
        const application = buildApplication(4000 - 100 - 200 - freeMillicores);

        await withObjects([...listManifests(deployed, "DaemonSet"), application], async () => {
          await rollOut(deployed);
          await expectReport(isPreempted ? warning : noProblems, updated);

          await rollOut(updated);
          const { items } = await kube.objects.list("v1", "Pod", "default");
          equal(items.length, isPreempted ? 0 : 1);
        });
      });
    }
  });

  it("reports a LimitRange, and a policy for pods or for workloads", async () => {
    const limits = [{ type: "Container", max: { memory: "600Mi" } }];
    await withObjects([build("v1", "LimitRange", "consul/small", { spec: { limits } })], () =>
      expectReport(/^fail pod-admission: .* pods of StatefulSet consul-server in consul: maximum memory .* 600Mi.*$/),
    );
    await withObjects(noHostNetwork, () => expectReport(/^fail pod-admission: .* pods of DaemonSet .* our rules$/));
    await withObjects(buildPolicy("statefulsets", "'team' in object.metadata.labels"), () =>
      expectReport(/^fail pod-admission: the API server rejects StatefulSet consul-server .* our rules$/),
    );
  });

  it("passes a policy that rejects pods without an owner", async () => {
    const policy = buildPolicy("pods", "has(object.metadata.ownerReferences)");
    const bare = build("v1", "Pod", "default/bare", { spec: { containers: [{ name: "main", image: "example:1" }] } });

    await withObjects(policy, async () => {
      await kube.waitFor("the policy applies", () => rejects(kube.objects.create(bare, undefined, "All"), /our rules/));
      await expectReport(noProblems);
    });
  });

  it("reports a quota that each pod fits, but not all of them, unless they are outside its scope", async () => {
    await withObjects([buildQuota({ "requests.cpu": "1" })], () =>
      expectReport(/^fail pod-admission: .* requests.cpu \(needs 1.05 more, 0 of 1 used\)$/),
    );
    await withObjects([buildQuota({ pods: "6" })], () =>
      expectReport(/^fail pod-admission: .* the stack's Jobs: pods.*$/),
    );
    await withObjects([buildQuota({ "limits.cpu": "100" })], () => expectReport(/^fail .* must specify limits.cpu/));

    const matchExpressions = [{ scopeName: "PriorityClass", operator: "In", values: ["system-node-critical"] }];
    await withObjects([buildQuota({ pods: "3" }, { scopeSelector: { matchExpressions } })], () =>
      expectReport(noProblems),
    );
  });

  it("does not fail a deployed stack for the quota that it fills, or for a cordon, but for a change that does not fit", async () => {
    await withServers(dev, () =>
      withObjects(
        [
          ...listManifests(dev, "DaemonSet"),
          buildQuota({ pods: "6", "requests.cpu": "2", persistentvolumeclaims: "6" }),
        ],
        async () => {
          await expectServerPods({ scheduled: 3, unschedulable: 0 });
          await patchNode(third, { unschedulable: true });
          await expectReport(
            /^warn pod-admission: .* Jobs: pods \(needs 1 more, 6 of 6 used\)\nwarn pod-scheduling: .* 1 cordoned.*$/,
          );

          const larger = await runStack("dev", { servers: { resources: { requests: { cpu: "5" } } } });
          await expectReport(
            /^fail pod-admission: .* requests.cpu .*\nfail pod-scheduling: .* too little cpu.*$/,
            larger,
          );
        },
      ),
    );
  });
});
