// The controller's own files, Role and ACL rules, against a real API server and real agents. The test simulates the kubelet,
// and pods are servers on loopback addresses. test/e2e/two-stacks.test.ts runs it on real nodes.
import * as k8s from "@kubernetes/client-node";
import assert from "assert/strict";
import { once } from "events";
import { createServer, Server } from "http";
import { AddressInfo, connect, createServer as createTcpServer, Socket } from "net";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { runFixture } from "../../cli/offline/fixtures";
import { buildControllerRules } from "../../lib/controller/rules";
import { ControllerConfig, readinessGate } from "../../lib/controller/runtime/config";
import type { ContainerObject } from "../../lib/controller/runtime/pod-object";
import { buildLabels } from "../../lib/kubernetes/labels";
import { buildContainer, buildPodObject, ContainerState, httpProbe, shop } from "../support/controller/pod-objects";
import { ControllerOptions, ControllerProcess } from "../support/controller/process";
import { eventually } from "../support/harness/health";
import { useCluster } from "../support/local/cluster";
import { editConfigBlock } from "../support/program/edit";
import { getResource } from "../support/program/resources";
import { useCleanups, useCleanupsPerTest } from "../support/runner/cleanup";
import { findToolOrSkip } from "../support/runner/tools";
import { Kube, startControlPlane } from "../support/system/kube";
import { isKubernetesObject, Manifest } from "../support/system/kube-objects";

interface HealthEntry {
  readonly Service: { readonly ID: string };
  readonly Checks: readonly Record<"CheckID" | "Name" | "Status" | "Output", string>[];
}

const namespace = shop.name;
const agentNames = ["agent-1", "agent-2"];
const running = { startedAt: 1000 };
const heartbeat = { Check: { TTL: "1h", Status: "passing" } };

describe("the controller, with a real API server and Consul", function () {
  this.timeout(180_000);
  const cluster = useCluster({ agents: 2 });
  const defer = useCleanups();
  const deferInTest = useCleanupsPerTest();
  let kube: Kube;
  let core: k8s.CoreV1Api;
  let options: Omit<ControllerOptions, "address" | "consulToken">;
  let consulToken: { AccessorID: string; SecretID: string };
  let controller: ControllerProcess;
  let addressCount = 100;

  const agent = (name = "agent-1") => cluster.api(name);
  const createToken = () => agent().put<typeof consulToken>("acl/token", { Policies: [{ Name: "controller" }] });
  const expect = (label: string, check: () => unknown) => eventually(label, check, 30);

  async function startController(
    token = consulToken.SecretID,
    apiServer = options.apiServer,
  ): Promise<ControllerProcess> {
    const address = `${cluster.prefix}.${++addressCount}`;
    const started = new ControllerProcess({ ...options, address, apiServer, consulToken: token });
    defer(() => started.kill());
    await expect("the controller is not ready", async () => assert.equal((await started.get("/ready")).status, 200));
    return started;
  }

  function createObject(metadata: { name: string; namespace: string }, spec: object): Promise<unknown> {
    const manifest = { apiVersion: "v1", kind: "Pod", metadata, spec };
    return expect("the pod is rejected", () => kube.objects.create(manifest));
  }

  async function patchStatus(pod: { name: string; namespace: string }, status: object): Promise<void> {
    const options = k8s.setHeaderOptions("Content-Type", k8s.PatchStrategy.StrategicMergePatch);
    await core.patchNamespacedPodStatus({ ...pod, body: { status } }, options);
  }

  function expectError(error: RegExp, process = controller): Promise<unknown> {
    return expect("no error is reported", async () =>
      assert.match(JSON.stringify((await process.getStatus()).nodeErrors), error),
    );
  }

  function expectMetric(name: string, value: number): Promise<unknown> {
    const line = new RegExp(`^consul_controller_${name} ${value}$`, "m");
    return expect("the metric differs", async () =>
      assert.match(await (await controller.get("/metrics")).text(), line),
    );
  }

  async function listAddedChecks(): Promise<string[]> {
    return Object.keys(await agent().get<object>("agent/checks")).filter((id) => id.startsWith("pod:"));
  }

  before(async function () {
    await findToolOrSkip(this, "kube-apiserver");
    kube = await startControlPlane();
    defer(() => kube.stop());
    core = kube.kubeconfig.makeApiClient(k8s.CoreV1Api);

    const run = await runFixture("prod-agents", (config) => {
      config["consul:apps"] = JSON.stringify([{ name: "orders", namespace, services: ["orders"] }]);
      config["consul:logins"] = JSON.stringify({
        apiServer: "https://10.16.0.10",
        namespaces: [{ namespace: "web", services: ["orders"] }],
      });
      editConfigBlock(config, "agents", (agents) =>
        Object.assign(agents, { cache: { enabled: false }, controller: { enabled: true } }),
      );
      config["consul:springDiscovery"] = "none";
    });
    const objects = run.resources
      .filter(
        (resource) =>
          isKubernetesObject(resource) && /^consul-(controller|watch-agents|namespace$)/.test(resource.name),
      )
      .map(({ inputs }) => inputs as unknown as Manifest);
    const build = (kind: string, name: string): Manifest => ({ apiVersion: "v1", kind, metadata: { name } });
    const nodes = [...agentNames, "virtual"].map((name) => build("Node", name));
    await kube.apply([build("Namespace", namespace), build("Namespace", "web"), ...nodes, ...objects]);

    for (const name of agentNames) {
      const metadata = { name, namespace: "consul", labels: buildLabels("agent") };
      await createObject(metadata, { nodeName: name, containers: [{ name: "consul", image: "example:1" }] });
      await patchStatus(metadata, { hostIP: cluster.node(name).address });
    }

    const files = getResource(run, "consul-controller-config").inputs.data as Record<string, string>;
    const { namespaces } = JSON.parse(files["config.json"] ?? "") as ControllerConfig;
    await agent().put("acl/policy", { Name: "controller", Rules: buildControllerRules(namespaces).join("\n") });
    consulToken = await createToken();

    const account = { name: "consul-controller", namespace: "consul", body: { spec: { audiences: [] } } };
    const { status } = await core.createNamespacedServiceAccountToken(account);
    const { server = "", caData = "" } = kube.kubeconfig.getCurrentCluster() ?? {};
    const apiServer = { url: server, ca: Buffer.from(caData, "base64").toString(), token: status?.token ?? "" };
    options = { directory: join(cluster.tempDir, "controller"), files, apiServer };
    controller = await startController();
  });

  afterEach(function () {
    if (this.currentTest?.state === "failed") console.log(controller.log);
  });

  class TestPod {
    readonly ip = `${cluster.prefix}.${++addressCount}`;
    name = `orders-${addressCount}`;
    /** Consul allows any character in an ID. */
    readonly id = `orders/${addressCount} ?#%`;
    isHung = false;
    private server: Server | undefined;

    constructor(
      private readonly container: ContainerObject,
      private readonly nodeName: string,
      private readonly sidecars: readonly ContainerObject[],
    ) {}

    async create(state: ContainerState): Promise<void> {
      const spec = {
        nodeName: this.nodeName,
        containers: [this.container, ...this.sidecars].map((container) => ({ ...container, image: "example:1" })),
        readinessGates: [{ conditionType: readinessGate }],
      };
      await createObject({ name: this.name, namespace }, spec);
      await this.start(state);
    }

    async start(state: ContainerState): Promise<void> {
      await this.listen();
      await this.report(state);

      deferInTest(async () => {
        this.close();
        await this.delete(0).catch(() => undefined);
        await this.deregister().catch(() => undefined);
      });
    }

    async listen(): Promise<void> {
      this.server = createServer((_request, response) => {
        response.statusCode = this.isHung ? 503 : 200;
        response.end("private details");
      });
      await once(this.server.listen(8080, this.ip), "listening");
    }

    close(): void {
      this.server?.close().closeAllConnections();
    }

    /** Without a check of its own, only the controller can hide it. */
    register(query = "", fields = {}): Promise<void> {
      return agent(this.nodeName).put(`agent/service/register${query}`, {
        ID: this.id,
        Name: "orders",
        Address: this.ip,
        Port: 8080,
        ...fields,
      });
    }

    async deregister(): Promise<void> {
      await agent(this.nodeName).put(`agent/service/deregister/${encodeURIComponent(this.id)}`);
    }

    setReady(ready: boolean): Promise<void> {
      this.isHung = !ready;
      return this.report({ ...running, ready });
    }

    setCondition(type: string, status: string): Promise<void> {
      return patchStatus(
        { name: this.name, namespace },
        { conditions: [{ type, status, lastTransitionTime: new Date() }] },
      );
    }

    async report(state: ContainerState): Promise<void> {
      const { name, ip } = this;
      const { status } = buildPodObject({
        name,
        ip,
        hostIp: this.nodeName === "virtual" ? ip : cluster.node(this.nodeName).address,
        containers: [[this.container, state], ...this.sidecars.map((sidecar) => [sidecar, running] as const)],
      });
      await patchStatus({ name, namespace }, { ...status, conditions: undefined });
    }

    async delete(gracePeriodSeconds: number): Promise<void> {
      await core.deleteNamespacedPod({ name: this.name, namespace, gracePeriodSeconds });
    }

    async readGate(): Promise<k8s.V1PodCondition | undefined> {
      const { status } = await core.readNamespacedPod({ name: this.name, namespace });
      return status?.conditions?.find(({ type }) => type === readinessGate);
    }

    async readChecks(): Promise<HealthEntry["Checks"] | undefined> {
      const entries = await cluster.api("server-1").get<HealthEntry[]>("health/service/orders");
      return entries
        .find(({ Service }) => Service.ID === this.id)
        ?.Checks.filter(({ CheckID }) => CheckID !== "serfHealth");
    }

    /** @param expected such as `port critical`, for each check in the catalog. Undefined if it is not registered. */
    expectChecks(expected: readonly string[] | undefined): Promise<unknown> {
      return expect(`the checks of ${this.name} differ`, async () => {
        const checks = (await this.readChecks())?.map(
          ({ CheckID, Status }) => `${/^(?:pod:)?(\w+)/.exec(CheckID)?.[1]} ${Status}`,
        );
        assert.deepEqual(checks?.sort(), expected);
      });
    }

    expectGate(status: string): Promise<unknown> {
      return expect(`the gate of ${this.name} differs`, async () =>
        assert.equal((await this.readGate())?.status, status),
      );
    }
  }

  interface PodOptions {
    readonly nodeName?: string;
    readonly sidecars?: readonly ContainerObject[];
    readonly state?: ContainerState;
    readonly registration?: object;
  }

  async function createPod(
    fields: Partial<ContainerObject> = { readinessProbe: httpProbe },
    { nodeName = "agent-1", sidecars = [], state = running }: PodOptions = {},
  ): Promise<TestPod> {
    const pod = new TestPod(buildContainer("orders", fields), nodeName, sidecars);
    await pod.create(state);
    return pod;
  }

  async function createServingPod(fields?: Partial<ContainerObject>, podOptions: PodOptions = {}): Promise<TestPod> {
    const pod = await createPod(fields, podOptions);
    await pod.register("", podOptions.registration);
    await pod.expectGate("True");
    return pod;
  }

  /** A new pod's gate is set only after the earlier events of its node have been handled. */
  async function waitForController(): Promise<void> {
    await (await createPod()).expectGate("False");
    await sleep(1500);
  }

  it("holds the gate until the pod has registered, and says why", async () => {
    const pod = await createPod();
    await pod.expectGate("False");
    assert.match((await pod.readGate())?.message ?? "", /passing instance at .* can register orders/);

    await expectMetric("waiting_pods", 1);

    await pod.register();
    await pod.expectGate("True");
    assert.deepEqual(await controller.getStatus(), { pods: 1, nodes: 1, nodeErrors: [], namespaceErrors: [] });
  });

  it("hides a crashed container until it listens, and leaves maintenance mode alone", async () => {
    const pod = await createServingPod({});
    await agent().put(`agent/service/maintenance/${encodeURIComponent(pod.id)}?enable=true`);

    pod.close();
    await pod.report({ hasExited: true });
    await pod.expectChecks(["_service_maintenance critical", "port critical"]);

    await pod.report({ startedAt: Date.now() - 60_000, restartCount: 1 });
    await sleep(1500);
    await pod.expectChecks(["_service_maintenance critical", "port critical"]);

    await pod.listen();
    await pod.expectChecks(["_service_maintenance critical"]);
  });

  it("hides an instance that registers after its pod's last event, and it returns without the controller", async () => {
    await createServingPod();
    const pod = await createPod();
    pod.isHung = true;
    await pod.report({ ...running, ready: false });
    await sleep(500);

    await pod.register();
    await pod.expectChecks(["readiness critical"]);
    await controller.kill();

    await expect("the check has no output", async () => {
      const checks = await agent().get<Record<string, HealthEntry["Checks"][number]>>("agent/checks");
      const { Name = "", Output = "" } = Object.values(checks).find(({ CheckID }) => CheckID.startsWith("pod:")) ?? {};
      assert.match(Name, /fails its readiness probe/);
      assert.match(Output, /\/ready: 503/);
      assert.doesNotMatch(Output, /details/);
    });

    pod.isHung = false;
    await pod.expectChecks(["readiness passing"]);
    await pod.report(running);
    controller = await startController();
    await pod.expectChecks([]);
  });

  it("hides a terminating pod that still serves, and deregisters it when it is gone, beside a second copy", async () => {
    const second = await startController();
    await createServingPod();
    const pod = await createServingPod();

    await pod.delete(600);
    await pod.expectChecks(["terminating critical"]);
    const checks = await agent().get<Record<string, HealthEntry["Checks"][number]>>("agent/checks");
    assert.match(JSON.stringify(Object.values(checks).map(({ Name }) => Name)), /Pod shop\/orders-\d+ is terminating/);

    await pod.delete(0);
    await pod.expectChecks(["port passing", "terminating critical"]);
    pod.close();
    await pod.expectChecks(undefined);
    await second.kill();
  });

  it("hides a terminating pod again if it drops its checks when it registers again", async () => {
    await createServingPod();
    const pod = await createServingPod();
    await pod.delete(600);

    for (let i = 0; i < 3; i++) {
      await pod.expectChecks(["terminating critical"]);
      await pod.register("?replace-existing-checks=true");
    }
    await pod.expectChecks(["terminating critical"]);
  });

  it("leaves the only pod to its callers while it terminates, until another one serves", async () => {
    const pod = await createServingPod();
    await pod.delete(600);
    await waitForController();
    assert.deepEqual(await pod.readChecks(), []);

    const next = await createServingPod();
    await pod.expectChecks(["terminating critical"]);
    await next.delete(600);
    await pod.expectChecks([]);
  });

  it("hides every new pod that registers before it is warm", async () => {
    await createServingPod();
    const cold = await Promise.all([1, 2, 3].map(() => createPod(undefined, { state: { ...running, ready: false } })));

    for (const pod of cold) {
      pod.isHung = true;
      await pod.register();
    }
    for (const pod of cold) await pod.expectChecks(["readiness critical"]);
    await expectMetric("hidden_instances", 3);
  });

  it("hides the cold new pod and then the old pod of a Deployment whose release changes a tag", async () => {
    const container = buildContainer("orders", { readinessProbe: httpProbe });
    const deployment = { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "orders", namespace } };

    async function release(version: string, ready: boolean): Promise<TestPod> {
      const template = {
        metadata: { labels: { app: "orders", version } },
        spec: { nodeName: "agent-1", containers: [{ ...container, image: "example:1" }] },
      };
      const manifest = { ...deployment, spec: { selector: { matchLabels: { app: "orders" } }, template } };
      await kube.apply([manifest]);
      const name = await eventually("the Deployment has no new pod", async () => {
        const { items } = await core.listNamespacedPod({ namespace, labelSelector: `version=${version}` });
        return items[0]?.metadata?.name ?? assert.fail();
      });

      const pod = new TestPod(container, "agent-1", []);
      pod.name = name;
      pod.isHung = !ready;
      await pod.start({ ...running, ready });
      await pod.register("", { Tags: [`version=${version}`] });
      return pod;
    }

    /** A ReplicaSet would replace a deleted pod with one that never gets an address, and holds back deregistrations. */
    async function deleteDeployment(): Promise<void> {
      const apps = kube.kubeconfig.makeApiClient(k8s.AppsV1Api);
      await kube.objects.delete(deployment);
      await eventually("a ReplicaSet remains", async () =>
        assert.deepEqual((await apps.listNamespacedReplicaSet({ namespace })).items, []),
      );
    }

    const old = await release("1", true);
    await old.setCondition("Ready", "True");
    const next = await release("2", false);
    deferInTest(deleteDeployment);
    await next.expectChecks(["readiness critical"]);

    await next.setReady(true);
    await next.setCondition("Ready", "True");
    await old.expectChecks(["terminating critical"]);
    await next.expectChecks([]);
  });

  it("hides an exited container behind a proxy that accepts every connection, with or without a probe", async () => {
    const probed = await createServingPod();
    probed.isHung = true;
    await probed.report({ hasExited: true });
    await probed.expectChecks(["port passing", "readiness critical"]);

    const pod = await createServingPod({}, { sidecars: [{ name: "istio-proxy" }], registration: heartbeat });
    await pod.report({ hasExited: true });
    await pod.expectChecks(["port passing", "service critical"]);

    await pod.report({ ...running, restartCount: 1 });
    await agent().put(`agent/check/pass/service:${encodeURIComponent(pod.id)}`);
    await pod.expectChecks(["service passing"]);
  });

  for (const [check, registration] of Object.entries({ "a heartbeat": heartbeat, "no check": {} })) {
    it(`deregisters a killed pod although another service opens its port at once: ${check}`, async () => {
      const pod = await createServingPod({}, { registration });

      // The port stays open, as if the other service had taken no time to start.
      await pod.report({ hasExited: true });
      await pod.delete(0);
      await pod.expectChecks(undefined);
    });
  }

  it("keeps a killed pod out of discovery while its deregistration waits for a new pod's address", async () => {
    const pod = await createServingPod({}, { registration: heartbeat });
    const pending = { name: "pending", namespace };
    await createObject(pending, {
      nodeName: "agent-1",
      containers: [{ ...buildContainer("orders"), image: "example:1" }],
    });
    deferInTest(() => core.deleteNamespacedPod({ ...pending, gracePeriodSeconds: 0 }));

    await pod.report({ hasExited: true });
    await pod.delete(0);
    await pod.expectChecks(["port passing", "service critical"]);
  });

  it("drains a pod that OpenKruise updates in place, and holds its gate until the new container has registered", async () => {
    await createServingPod();
    const pod = await createServingPod();

    await pod.setCondition("InPlaceUpdateReady", "False");
    await pod.expectChecks(["terminating critical"]);
    await pod.expectGate("False");

    await pod.deregister();
    await pod.report({ startedAt: Date.now(), restartCount: 1 });
    await pod.setCondition("InPlaceUpdateReady", "True");
    await waitForController();
    assert.equal((await pod.readGate())?.status, "False");

    await pod.register();
    await pod.expectGate("True");
    await pod.expectChecks([]);
  });

  it("sends nothing to a node without an agent pod", async () => {
    const requests: unknown[] = [];
    const application = createServer(({ url }, response) => response.end("{}", () => requests.push(url)));
    await once(application.listen(8500, `${cluster.prefix}.${addressCount + 1}`), "listening");
    deferInTest(() => application.close().closeAllConnections());

    await (await createPod({}, { nodeName: "virtual" })).expectGate("False");
    assert.deepEqual(requests, []);
    await expectError(/virtual.*no agent pod/);
  });

  it("shows an unready instance while the other one's node is in maintenance mode or down", async () => {
    const other = await createServingPod(undefined, { nodeName: "agent-2" });
    const pod = await createServingPod();
    await pod.setReady(false);
    await pod.expectChecks(["readiness critical"]);

    await agent("agent-2").put("agent/maintenance?enable=true");
    await pod.expectChecks([]).finally(() => agent("agent-2").put("agent/maintenance?enable=false"));
    await pod.expectChecks(["readiness critical"]);

    // Like a node without power, it does not close its connections.
    other.close();
    cluster.pause("agent-2");
    await pod.expectChecks([]).finally(() => cluster.resume("agent-2"));
  });

  it("deregisters the instance of a deleted pod although the agent discards the output of checks", async () => {
    const node = cluster.node("agent-2");
    await cluster.kill(node.name);
    cluster.start(node.name, { ...node, command: [...node.command, "-hcl=discard_check_output = true"] });
    await expect("the agent is down", () => agent(node.name).get("catalog/nodes"));

    const pod = await createServingPod({}, { nodeName: node.name });
    pod.close();
    await pod.delete(0);
    await pod.expectChecks(undefined);
  });

  it("cleans up after a pod although it has lost its Role in another namespace", async () => {
    const rbac = kube.kubeconfig.makeApiClient(k8s.RbacAuthorizationV1Api);
    await rbac.deleteNamespacedRoleBinding({ name: "consul-controller", namespace: "web" });
    const pod = await createServingPod();

    pod.close();
    await pod.delete(0);
    await pod.expectChecks(undefined);
  });

  it("removes a check that was added with a token that has since been revoked", async () => {
    const pod = await createServingPod();
    pod.close();
    await pod.report({ hasExited: true });
    await pod.expectChecks(["port critical"]);

    await controller.kill();
    const revoked = consulToken;
    await agent().delete(`acl/token/${revoked.AccessorID}`);
    await pod.listen();
    await pod.report({ ...running, restartCount: 1 });

    consulToken = await createToken();
    controller = await startController();
    await pod.expectChecks([]);
  });

  it("changes nothing with a revoked token that the agent has cached, and its successor repairs the catalog", async () => {
    const [stuck, crashing, later] = [await createServingPod(), await createServingPod({}), await createServingPod()];
    const oldAgent = cluster.api("agent-1", consulToken.SecretID);
    await crashing.report({ hasExited: true });
    await crashing.expectChecks(["port passing"]);

    // An earlier release removed a check with the revoked token, so it is only in the catalog.
    controller.child.kill("SIGSTOP");
    await oldAgent.put("agent/check/register", { Name: "pod:terminating:old", ServiceID: stuck.id, TTL: "1h" });
    await agent().delete(`acl/token/${consulToken.AccessorID}`);
    await agent().put("agent/check/deregister/pod:terminating:old");
    controller.child.kill("SIGCONT");

    try {
      crashing.close();
      later.close();
      await later.report({ hasExited: true });
      await expectError(/agent-1.*403: .*ACL not found/);
      assert.equal((await listAddedChecks()).length, 1);

      // The sweep would have deregistered it by now.
      await sleep(9000);
      assert.notEqual(await crashing.readChecks(), undefined);
      await stuck.expectChecks(["terminating critical"]);
    } finally {
      await controller.kill();
      consulToken = await createToken();
      controller = await startController();
    }
    await stuck.expectChecks([]);
    await crashing.expectChecks(["port critical"]);
  });

  it("reports a rejected token and an agent that is down, and catches up when that returns", async () => {
    const pod = await createServingPod();
    const rejected = await startController("5eed0000-0000-4000-8000-00000000dead");
    await expectError(/agent-1.*403: ACL not found/, rejected);
    assert.doesNotMatch(rejected.log, /5eed0000/);
    await rejected.kill();

    await cluster.kill("agent-1");
    pod.close();
    await pod.report({ hasExited: true });
    await expectError(/agent-1.*ECONNREFUSED/);

    cluster.start("agent-1");
    await pod.expectChecks(["port critical"]);
  });

  it("finds a crash while the API server is silent, and never hides an instance whose port was never open", async () => {
    const declared = { ports: [{ containerPort: 8080 }] };
    const crashing = await createServingPod(declared, { registration: heartbeat });
    const udp = await createServingPod(declared, { nodeName: "agent-2", registration: heartbeat });
    udp.close();

    const api = new URL(options.apiServer.url);
    const sockets: Socket[] = [];
    let isSilent = false;
    const proxy = createTcpServer((client) => {
      const server = connect(Number(api.port), api.hostname);
      for (const socket of [client, server]) sockets.push(socket.on("error", () => undefined));
      if (!isSilent) client.pipe(server).pipe(client);
    });
    await once(proxy.listen(0, api.hostname), "listening");

    await controller.kill();
    const url = `https://${api.hostname}:${(proxy.address() as AddressInfo).port}`;
    const proxied = await startController(undefined, { ...options.apiServer, url });
    deferInTest(async () => {
      await proxied.kill();
      proxy.close();
      for (const socket of sockets) socket.destroy();
      controller = await startController();
    });

    isSilent = true;
    for (const socket of sockets) socket.unpipe();
    await crashing.expectChecks(["fallback passing", "service passing"]);
    crashing.close();
    await crashing.expectChecks(["fallback critical", "service passing"]);
    assert.ok(!proxied.log.includes(udp.id), proxied.log);

    // The connections of the watches stay dead.
    isSilent = false;
    await crashing.report({ hasExited: true });
    await crashing.expectChecks(["port critical", "service passing"]);
    // An earlier test has deleted the controller's RoleBinding in the namespace web.
    assert.doesNotMatch(proxied.log, /(?<!namespace web: )cannot watch/);
  });

  it("has no access outside the applications' pods and services", async () => {
    const review = kube.kubeconfig.makeApiClient(k8s.AuthorizationV1Api);
    const isAllowed = async (resourceAttributes: Record<string, string>) => {
      const spec = { user: "system:serviceaccount:consul:consul-controller", resourceAttributes };
      const body = Object.assign(new k8s.V1SubjectAccessReview(), { spec });
      return (await review.createSubjectAccessReview({ body })).status?.allowed;
    };

    assert.deepEqual(
      {
        ownPods: await isAllowed({ namespace, resource: "pods", verb: "list" }),
        otherPods: await isAllowed({ namespace: "default", resource: "pods", verb: "list" }),
        deletion: await isAllowed({ namespace, resource: "pods", verb: "delete" }),
        secrets: await isAllowed({ namespace, resource: "secrets", verb: "get" }),
      },
      { ownPods: true, otherPods: false, deletion: false, secrets: false },
    );
    await assert.rejects(
      cluster.api("agent-1", consulToken.SecretID).put("agent/service/register", { Name: "billing" }),
      /403/,
    );
  });

  it("changes nothing on an agent without a leader, and still opens a gate", async function () {
    this.timeout("5m");
    await createServingPod();
    const [unready, starting] = [await createServingPod(), await createPod({})];
    await starting.expectGate("False");

    await Promise.all([cluster.kill("server-2"), cluster.kill("server-3")]);
    // A request to a dead server fails at once. The survivor holds each one, in the hope of an election.
    await eventually(
      "the agent still tries the other servers",
      async () => {
        const members = await agent().get<{ Name: string; Status: number }[]>("agent/members");
        assert.equal(members.filter(({ Name, Status }) => Name.startsWith("server") && Status === 1).length, 1);
      },
      90,
    );

    await unready.setReady(false);
    await expectError(/agent-1.*cannot reach the catalog/);
    assert.deepEqual(await listAddedChecks(), []);

    // Each of these requests locks the agent while it tries to sync the instance.
    const ignoreTimeout = (request: Promise<unknown>): void => void request.catch(() => undefined);
    ignoreTimeout(starting.register("", heartbeat));
    const timer = setInterval(
      () => ignoreTimeout(agent().put(`agent/check/pass/service:${encodeURIComponent(starting.id)}`)),
      2000,
    );
    deferInTest(() => (clearInterval(timer), cluster.kill("server-1")));

    await eventually("the gate is closed", async () => assert.equal((await starting.readGate())?.status, "True"), 180);
  });

  it("opens a gate while all servers are down", async () => {
    const pod = await createPod({});
    await pod.expectGate("False");

    await cluster.kill("server-1");
    await pod.register();
    await pod.expectGate("True");
  });
});
