import * as k8s from "@kubernetes/client-node";
import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import type { AddOnHealth } from "../../cli/health/add-ons/add-ons";
import { chunk } from "../../lib/util/collections";
import { useCleanups } from "../support/runner/cleanup";
import { describeWeekly } from "../support/runner/scope";
import { skipFor } from "../support/runner/tools";
import { pairNeighbors, readCacheHealth, rollOutCache, SimulatedAgents } from "../support/system/agent-rollout";
import { findKubeSkipReason, Kube, startKube, startKubeOrSkip } from "../support/system/kube";
import { buildExtraNodes, missingImage, realNodes } from "../support/system/kube-objects";

// The rollout runs against Kubernetes' real DaemonSet controller. Each test continues from the previous one.

const lostNode = realNodes[4]?.metadata.name ?? "";

/** The default window of a cluster with 80 nodes. The DaemonSet keeps its default of 1. */
const maxUnavailable = 4;

describe("agent rollout on a real API server", function () {
  this.timeout("5m");
  let kube: Kube;
  let agents: SimulatedAgents;
  const defer = useCleanups();

  before(async function () {
    kube = await startKubeOrSkip(this);
    defer(() => kube.stop());
    agents = new SimulatedAgents(kube);
    defer(() => agents.stopRecording());
    agents.services = pairNeighbors(realNodes);
  });

  /** Returns a kubeconfig whose user has only these permissions in the namespace, and none outside it. */
  async function createDeployer(name: string, rules: readonly object[]): Promise<string> {
    const metadata = { name, namespace: "consul" };
    const apiGroup = "rbac.authorization.k8s.io";
    const binding = { roleRef: { apiGroup, kind: "Role", name }, subjects: [{ kind: "ServiceAccount", ...metadata }] };
    await kube.apply([
      { apiVersion: "v1", kind: "ServiceAccount", metadata },
      { apiVersion: `${apiGroup}/v1`, kind: "Role", metadata, rules },
      { apiVersion: `${apiGroup}/v1`, kind: "RoleBinding", metadata, ...binding },
    ]);

    const core = kube.kubeconfig.makeApiClient(k8s.CoreV1Api);
    const body = new k8s.AuthenticationV1TokenRequest();
    body.spec = Object.assign(new k8s.V1TokenRequestSpec(), { audiences: [] });
    const { status } = await core.createNamespacedServiceAccountToken({ ...metadata, body });
    const cluster = kube.kubeconfig.getCurrentCluster();
    ok(cluster);

    const config = new k8s.KubeConfig();
    config.loadFromClusterAndUser(cluster, { name, token: status?.token });
    return config.exportConfig();
  }

  it("waits for the first agents", async () => {
    await agents.deploy(0);
    await agents.setImage("consul:1");
    deepEqual(await agents.rollOut(), []);
    equal((await agents.listNodes("with", "consul:1")).length, realNodes.length);
    await agents.startRecording();
  });

  it("validates an image without stopping an agent, and leaves no Job or pod", async () => {
    deepEqual(await agents.validate("consul:2"), []);
    await rejects(agents.validate(missingImage), /no agent was restarted:\n {2}cn-hangzhou\.\S+: ImagePullBackOff\n/);
    equal(agents.mostUnready, 0);

    await kube.waitFor("only the agents are left", async () => {
      const jobs = await kube.kubeconfig.makeApiClient(k8s.BatchV1Api).listNamespacedJob({ namespace: "consul" });
      const pods = await kube.kubeconfig.makeApiClient(k8s.CoreV1Api).listNamespacedPod({ namespace: "consul" });
      deepEqual([jobs.items.length, pods.items.length], [0, realNodes.length]);
    });
  });

  it("skips the validation with a warning if the deployer cannot create Jobs", async () => {
    const readOnly = { apiGroups: ["", "apps"], resources: ["*"], verbs: ["get", "list", "watch"] };
    const warnings = await agents.validate(missingImage, await createDeployer("no-jobs", [readOnly]));
    match(warnings.join("\n"), /cannot validate .*cannot create resource "jobs"/);
  });

  it("stops a bad image at the canary, also in a second update, and recovers after a revert", async () => {
    agents.resetRecords();
    await agents.setImage(missingImage);

    for (let update = 0; update < 2; update++) {
      const error = /stopped at the canary.*\n {2}cn-hangzhou\.\S+: pod consul-agent-\w+: ImagePullBackOff\n/;
      await rejects(agents.rollOut({ maxUnavailable }), error);
    }
    equal((await agents.listNodes("with", missingImage)).length, 1);

    await agents.setImage("consul:1");
    deepEqual(await agents.rollOut({ maxUnavailable }), []);
    deepEqual(await agents.listNodes("without", "consul:1"), []);
    equal(agents.mostUnready, 1);
  });

  it("picks a canary itself while a NotReady node blocks Kubernetes", async () => {
    await agents.setKubelet(lostNode, "stopped");
    await agents.setImage(missingImage);

    await rejects(agents.rollOut({ maxUnavailable }), /stopped at the canary/);
    equal((await agents.listNodes("with", missingImage)).length, 1);
  });

  it("updates the other nodes despite API errors, names the NotReady one, and empties no service", async () => {
    await agents.setImage("consul:2");
    agents.services = agents.services.filter((nodes) => !nodes.includes(lostNode));
    agents.resetRecords();

    let requests = 0;
    const warnings = await agents.rollOut({ maxUnavailable, shouldFail: () => ++requests % 20 === 2 });

    ok(warnings.at(-1)?.includes(`${lostNode}: the node is NotReady`), warnings.join("\n"));
    deepEqual(await agents.listNodes("without", "consul:2"), [lostNode]);
    deepEqual([...agents.emptied], []);
    ok(agents.mostUnready > 2 && agents.mostUnready <= maxUnavailable + 1, `${agents.mostUnready} were not ready`);
  });

  it("leaves the NotReady node to Kubernetes, which updates it when it returns", async () => {
    await agents.setKubelet(lostNode, "running");
    await kube.waitFor("every node is updated", async () => {
      equal((await agents.listNodes("with", "consul:2")).length, realNodes.length);
    });
  });

  it("waits for Kubernetes and warns if the deployer lacks permissions", async () => {
    const readDaemonSet = { apiGroups: ["apps"], resources: ["daemonsets"], verbs: ["get"] };
    const kubeconfig = await createDeployer("restricted", [readDaemonSet]);
    await agents.setImage("consul:3");

    const warnings = await agents.rollOut({ kubeconfig });
    match(warnings.join("\n"), /cannot list resource "pods".*Grant the permissions/);
    deepEqual(await agents.listNodes("without", "consul:3"), []);
  });

  describe("of the node-local cache", () => {
    const failure = /the cache rollout failed.*\n {2}cn-hangzhou\.\S+: pod consul-cache-\w+: ImagePullBackOff\n/;
    const readProblems = async () => (await readCacheHealth(kube.kubeconfigFile)).problems.join("\n");

    /** Simulated pods serve no metrics, so `status` must say that it has not checked their CPU. */
    async function readRolloutHealth(): Promise<AddOnHealth> {
      const { problems, toDo } = await readCacheHealth(kube.kubeconfigFile);
      const [cpuCheck = "", ...others] = toDo;

      match(cpuCheck, /^cannot check whether every cache has enough CPU/);
      return { problems, toDo: others };
    }

    it("fails if no cache starts, and `status` names the nodes", async () => {
      match(await readProblems(), /consul-cache does not exist; run `pulumi up -s prod --refresh /);

      await rejects(rollOutCache(kube, missingImage), failure);
      match(await readProblems(), /^nodes have no ready cache: cn-hangzhou/);
    });

    it("waits for every node but a NotReady one", async () => {
      await agents.setKubelet(lostNode, "stopped");
      const [warning] = await rollOutCache(kube, "nginx:1");

      ok(
        warning?.startsWith(`did not wait for the cache on these nodes:\n  ${lostNode}: the node is NotReady`),
        warning,
      );
      equal(await readProblems(), "");
    });

    it("fails for a bad image while the old pods keep serving", async () => {
      await rejects(rollOutCache(kube, missingImage), failure);

      const surged = (await agents.listNodes("with", missingImage, "cache")).filter((node) => node !== lostNode);
      ok(surged.length <= 2, `a second pod takes room on ${surged.length} of 11 nodes`);

      const { problems, toDo } = await readRolloutHealth();
      deepEqual(problems, []);
      match(toDo.join(), /^the cache rollout has not finished on \d+ of the nodes/);
    });

    it("updates the other nodes if NotReady nodes use up the surge", async () => {
      await rollOutCache(kube, "nginx:1");
      const names = realNodes.map(({ metadata }) => metadata.name).filter((name) => name !== lostNode);
      for (const name of names.slice(0, 2)) await agents.setKubelet(name, "stopped");

      await rollOutCache(kube, "nginx:2");

      deepEqual(await readRolloutHealth(), { problems: [], toDo: [] });
    });

    it("is healthy just after a node was deleted", async () => {
      await kube.kubeconfig.makeApiClient(k8s.CoreV1Api).deleteNode({ name: realNodes.at(-1)?.metadata.name ?? "" });

      deepEqual(await readRolloutHealth(), { problems: [], toDo: [] });
    });

    it("is reported as unchecked by a `status` that may not read it", async () => {
      const { toDo } = await readCacheHealth(await createDeployer("no-access", []));
      match(toDo.join(), /^cannot check the node-local cache: .*forbidden/);
    });
  });
});

describeWeekly("agent rollout on 1,000 nodes", function () {
  this.timeout("60m");
  const nodeCount = 1000;

  // Each node takes 16 s: 1 s to stop the agent, 5 s until the new one is ready, and the default minReadySeconds.
  const delays = { stop: 1000, start: 5000, work: 0 };
  const minReadySeconds = 10;

  let kube: Kube;
  let agents: SimulatedAgents;
  const defer = useCleanups();

  before(async function () {
    const skipReason = await findKubeSkipReason();
    if (skipReason !== undefined) skipFor(this, skipReason);

    kube = await startKube(delays);
    defer(() => kube.stop());
    const extraNodes = buildExtraNodes(nodeCount - realNodes.length);
    for (const nodes of chunk(extraNodes, 20)) await Promise.all(nodes.map((node) => kube.objects.create(node)));

    agents = new SimulatedAgents(kube);
    defer(() => agents.stopRecording());
    agents.services = pairNeighbors([...realNodes, ...extraNodes]);
    await agents.deploy(minReadySeconds);
    await agents.rollOut();
    await agents.startRecording();
  });

  it("restarts up to 5% of the agents at once by default, and empties no service", async () => {
    agents.resetRecords();
    const startedAt = Date.now();
    await agents.setImage("consul:2");
    deepEqual(await agents.rollOut(), []);

    const seconds = Math.round((Date.now() - startedAt) / 1000);
    console.log(`      ${nodeCount} nodes in ${seconds} s, at most ${agents.mostUnready} agents not ready at once`);
    equal((await agents.listNodes("with", "consul:2")).length, nodeCount);
    deepEqual([...agents.emptied], []);
    ok(agents.mostUnready > 25 && agents.mostUnready <= 50);
  });

  it("stops a bad image at the canary, and recovers after a revert", async () => {
    agents.resetRecords();
    await agents.setImage(missingImage);
    await rejects(agents.rollOut(), /stopped at the canary/);

    await agents.setImage("consul:2");
    deepEqual(await agents.rollOut(), []);
    deepEqual(await agents.listNodes("without", "consul:2"), []);
    equal(agents.mostUnready, 1);
  });
});
