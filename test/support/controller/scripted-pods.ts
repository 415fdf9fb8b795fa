/** A real API server for the controller, whose nodes are the agents of a local cluster. The caller acts as their kubelet. */
import * as k8s from "@kubernetes/client-node";
import { equal } from "assert/strict";
import { once } from "events";
import type { IncomingMessage } from "http";
import { Agent, request } from "https";
import { join } from "path";
import { programDir } from "../../../cli/project/paths";
import { ports } from "../../../lib/consul/config/node-config";
import { buildControllerRules } from "../../../lib/controller/rules";
import { NamespaceConfig, readinessGate } from "../../../lib/controller/runtime/config";
import type { ContainerObject } from "../../../lib/controller/runtime/pod-object";
import { readResponse } from "../../../lib/kubernetes/api";
import { eventually, listNodeNames } from "../harness/health";
import { reservePrefix } from "../local/addresses";
import type { TestCluster } from "../local/cluster";
import type { Kube } from "../system/kube";
import { compileController } from "./checkout";
import { buildOwnerMetadata, buildPodObject, ContainerState, shop } from "./pod-objects";
import { ControllerProcess } from "./process";

export interface ScriptedPod {
  readonly name: string;
  readonly ip: string;
  readonly nodeName: string;
  /** Its name is also that of the pod's workload. */
  readonly container: ContainerObject;
}

const namespace = shop.name;
const account = { name: "default", namespace: "default" };
const image = "example:1";

export class ScriptedPods {
  /** The client library opens a connection for each request. In a large rollout, the handshakes take seconds. */
  private readonly agent: Agent;

  private constructor(
    private readonly kube: Kube,
    private readonly cluster: TestCluster,
  ) {
    const { caData } = kube.kubeconfig.getCurrentCluster() ?? {};
    const { certData, keyData } = kube.kubeconfig.getCurrentUser() ?? {};
    const [ca, cert, key] = [caData, certData, keyData].map((data = "") => Buffer.from(data, "base64"));
    this.agent = new Agent({ ca, cert, key, keepAlive: true, maxSockets: 8 });
  }

  /** test/system/controller.test.ts covers the controller's own Role, so here it gets every permission. */
  static async setUp(kube: Kube, cluster: TestCluster): Promise<ScriptedPods> {
    const pods = new ScriptedPods(kube, cluster);
    const binding = {
      apiVersion: "rbac.authorization.k8s.io/v1",
      kind: "ClusterRoleBinding",
      metadata: { name: "controller" },
      roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "cluster-admin" },
      subjects: [{ kind: "ServiceAccount", ...account }],
    };
    await kube.apply([binding, { apiVersion: "v1", kind: "Namespace", metadata: { name: namespace } }]);

    for (const name of listNodeNames(cluster, "agent")) {
      const agent = { name, namespace: account.namespace };
      await kube.apply([{ apiVersion: "v1", kind: "Node", metadata: { name } }]);
      await pods.createObject(agent, { nodeName: name, containers: [{ name: "consul", image }] });
      await pods.patchStatus(agent, { hostIP: cluster.node(name).address });
    }
    return pods;
  }

  /** Starts one replica, and waits until it is ready. */
  startController(tokens: NamespaceConfig["tokens"], checkout = programDir): Promise<ControllerProcess> {
    return this.startControllerFor([{ ...shop, tokens }], checkout);
  }

  async startControllerFor(namespaces: readonly NamespaceConfig[], checkout = programDir): Promise<ControllerProcess> {
    const { cluster, kube } = this;
    const address = `${reservePrefix()}.1`;
    const name = `controller-${address.replaceAll(".", "-")}`;
    const config = { agentPods: { namespace: account.namespace }, agentPort: ports.http, namespaces };

    const api = cluster.api(await cluster.waitForLeader());
    await api.put("acl/policy", { Name: name, Rules: buildControllerRules(namespaces).join("\n") });
    const { SecretID } = await api.put<{ SecretID: string }>("acl/token", { Policies: [{ Name: name }] });
    const tokenRequest = { ...account, body: { spec: { audiences: [] } } };
    const { status } = await kube.kubeconfig
      .makeApiClient(k8s.CoreV1Api)
      .createNamespacedServiceAccountToken(tokenRequest);
    const { server = "", caData = "" } = kube.kubeconfig.getCurrentCluster() ?? {};

    const controller = new ControllerProcess({
      directory: join(cluster.tempDir, name),
      files: compileController(checkout, config),
      address,
      consulToken: SecretID,
      apiServer: { url: server, ca: Buffer.from(caData, "base64").toString(), token: status?.token ?? "" },
    });
    const kill = (): void => void controller.child.kill();
    process.once("exit", kill);
    controller.child.once("exit", () => process.off("exit", kill));
    await eventually("the controller is not ready", async () => equal((await controller.get("/ready")).status, 200));
    return controller;
  }

  /** Its owner is a CloneSet, because Kubernetes would delete the pod of a ReplicaSet that does not exist. */
  async create({ name, nodeName, container }: ScriptedPod): Promise<void> {
    const owner = buildOwnerMetadata({ kind: "CloneSet", name: container.name, revision: 1 });
    const spec = {
      nodeName,
      containers: [{ ...container, image }],
      readinessGates: [{ conditionType: readinessGate }],
    };
    await this.createObject({ name, namespace, ...owner }, spec);
  }

  async report({ name, ip, nodeName, container }: ScriptedPod, state: ContainerState): Promise<void> {
    const hostIp = this.cluster.node(nodeName).address;
    const { status } = buildPodObject({ name, ip, hostIp, containers: [[container, state]] });
    await this.patchStatus({ name, namespace }, { ...status, conditions: undefined });
  }

  async isGateOpen({ name }: ScriptedPod): Promise<boolean> {
    const pod = await this.request("GET", namespace, `/${name}`);
    return pod.status?.conditions?.find(({ type }) => type === readinessGate)?.status === "True";
  }

  /** The pod is terminating until `remove` is called. */
  async terminate({ name }: ScriptedPod): Promise<void> {
    await this.request("DELETE", namespace, `/${name}`);
  }

  async remove(pod: ScriptedPod): Promise<void> {
    await this.report(pod, { hasExited: true });
    await this.request("DELETE", namespace, `/${pod.name}?gracePeriodSeconds=0`);
  }

  /** A new namespace rejects pods until it has its service account. */
  private async createObject(metadata: { name: string; namespace: string }, spec: object): Promise<void> {
    const manifest = { apiVersion: "v1", kind: "Pod", metadata, spec };
    await eventually("the pod is rejected", () => this.request("POST", metadata.namespace, "", manifest));
  }

  private async patchStatus(pod: { name: string; namespace: string }, status: object): Promise<void> {
    await this.request("PATCH", pod.namespace, `/${pod.name}/status`, { status });
  }

  private async request(method: string, podNamespace: string, path: string, body?: object): Promise<k8s.V1Pod> {
    const url = `${this.kube.kubeconfig.getCurrentCluster()?.server}/api/v1/namespaces/${podNamespace}/pods${path}`;
    const headers = { "Content-Type": method === "PATCH" ? k8s.PatchStrategy.StrategicMergePatch : "application/json" };

    const sent = request(url, { method, headers, agent: this.agent }).end(body && JSON.stringify(body));
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    return JSON.parse((await readResponse(response)).body) as k8s.V1Pod;
  }
}
