/** The applications that run throughout a scenario: two instances of `stock`, and a probe on every node. */
import { readFileSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../../cli/project/paths";
import { AppAccess, ControllerFields, EnvVar } from "../../../components/kubernetes/apps/app-access";
import { buildAppAccess, buildFieldRefEnvVar } from "../../../components/kubernetes/apps/app-environment";
import { SpringDiscovery } from "../../../lib/apps/spring-environment";
import { agentEndpoint, cacheEndpoint } from "../../../lib/apps/endpoint";
import { getNodeName } from "./cluster";
import { images } from "./images";
import { Kubectl } from "./kubectl";

export interface DeploymentManifest {
  readonly spec: { readonly template: { readonly spec: { readonly containers: readonly [object] } } };
}

/** What a Consul deployment gives its applications. */
interface WorkloadOptions {
  readonly cache?: object;
  /** Without it, the pods have the hooks, unless `springDiscovery` is `none`. */
  readonly controller?: ControllerFields;
  readonly springDiscovery: SpringDiscovery;
}

/** How the pods of `stock` differ from the usual ones. */
export interface StockChanges {
  readonly replicas?: number;
  /** Added to the environment, or in place of the variables of the same name. */
  readonly env?: readonly EnvVar[];
  /** Fields of the container, in place of those from the outputs. */
  readonly container?: object;
  /** The same for the pod spec. */
  readonly pod?: object;
  /** Added to the pods' labels. */
  readonly labels?: Readonly<Record<string, string>>;
}

export const appNamespace = "shop";

/** The settings that give the applications their tokens. */
export const apps = [
  { name: "orders", namespace: appNamespace, services: ["orders"], preset: "spring" },
  { name: "stock", namespace: appNamespace, services: ["stock"], preset: "spring" },
];

/** The configuration that the probes and examples/node-app read. */
export const ordersConfig = { key: "config/orders/data", value: "greeting: hello" };

/** Without a request, a container gets almost no CPU while the kubelet is busy, and would look dead. */
export const resources = { requests: { cpu: "200m" } };

export const readinessProbe = { httpGet: { port: 8080 }, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 3 };

export async function createAppNamespace(kubectl: Kubectl): Promise<void> {
  await kubectl.apply({ apiVersion: "v1", kind: "Namespace", metadata: { name: appNamespace } });
}

/**
 * @param timeoutSeconds when a probe's request counts as failed. The default is for tests on a slow host, and exceeds
 * the 20 s that the cache may wait for an election.
 */
export async function deployWorkload(
  kubectl: Kubectl,
  options: WorkloadOptions = { springDiscovery: "heartbeat" },
  timeoutSeconds = 30,
): Promise<void> {
  await kubectl.apply(buildProbes(options, timeoutSeconds));
  await deployStock(kubectl, options);
  await kubectl.waitForRollout(appNamespace, "daemonset/probe");
}

export async function deployStock(kubectl: Kubectl, options: WorkloadOptions, changes?: StockChanges): Promise<void> {
  await kubectl.apply(buildStock(options, changes));
  await kubectl.waitForRollout(appNamespace, "deployment/stock");
}

/** Deploys examples/node-app with examples/kubernetes.yaml. It is ready once it has its configuration and has registered. */
export async function deployExample(kubectl: Kubectl): Promise<void> {
  const deployment = parse(readFileSync(join(programDir, "examples/kubernetes.yaml"), "utf8")) as DeploymentManifest;
  const [container] = deployment.spec.template.spec.containers;
  Object.assign(container, { image: images.node, command: ["node", "/orders/app.js"] });
  // The tests of the dev stack run without the controller.
  Object.assign(container, { lifecycle: undefined });
  Object.assign(deployment.spec.template.spec, { readinessGates: undefined });

  await kubectl.apply(deployment);
  await kubectl.waitForRollout(appNamespace, "deployment/orders");
}

/** A pod of `orders` that is pending until the node exists. It exits, as Spring does, if it cannot reach its agent. */
export function buildPendingPod(options: WorkloadOptions, nodeName: string): object {
  const { initContainer } = buildAccess("orders", options);

  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: `pending-${nodeName}`, namespace: appNamespace, labels: { app: "pending" } },
    spec: {
      ...options.controller?.pod,
      nodeSelector: { "kubernetes.io/hostname": nodeName },
      initContainers: initContainer ? [{ ...initContainer, image: images.node }] : [],
      containers: [buildServiceContainer("orders", options)],
    },
  };
}

/** A pod that saturates a node, and requests most of the CPU that is left there. @param args of pods/busy.js */
export function buildBusyPod(options: WorkloadOptions, nodeName: string, args: readonly number[]): object {
  const container = {
    name: "busy",
    image: images.node,
    command: ["node", "/workload/busy.js", ...args.map(String)],
    env: buildAccess("orders", options).environment,
    resources: { requests: { cpu: "700m" } },
  };
  const metadata = { name: "busy", namespace: appNamespace };
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata,
    spec: { nodeName, restartPolicy: "Never", containers: [container] },
  };
}

/** Runs a script of pods/ in one of the probes' pods. @returns its output */
export function runInProbe(kubectl: Kubectl, script: string, ...args: string[]): Promise<string> {
  return kubectl.run(["exec", "-n", appNamespace, "daemonset/probe", "--", "node", `/workload/${script}`, ...args]);
}

function buildAccess(name: string, { cache, springDiscovery }: WorkloadOptions): AppAccess {
  const token = { namespace: appNamespace, secretName: `${name}-consul-token`, key: "token", accessorId: "" };
  return buildAppAccess(
    token,
    cache ? cacheEndpoint : agentEndpoint,
    { name, springDiscovery },
    `${name}-consul-access`,
  );
}

/** Only the hooks need a shell. */
function buildServiceContainer(name: string, options: WorkloadOptions) {
  const { controller } = options;
  const { environment, hooks } = buildAccess(name, options);
  const fields = controller ? { image: images.distroless, ...controller.container } : { image: images.node, ...hooks };

  return { name, command: ["node", "/workload/stock.js"], env: environment, resources, readinessProbe, ...fields };
}

/** The instances run on different nodes. They prefer the second and third, which leaves the first to CoreDNS. */
export function buildStock(options: WorkloadOptions, changes: StockChanges = {}): object {
  const labels = { app: "stock" };
  const hostname = "kubernetes.io/hostname";
  const preference = { matchExpressions: [{ key: hostname, operator: "NotIn", values: [getNodeName(1)] }] };
  const sameRevision = { labelSelector: { matchLabels: labels }, matchLabelKeys: ["pod-template-hash"] };

  const container = { ...buildServiceContainer("stock", options), ...changes.container };
  const env = [
    ...container.env,
    buildFieldRefEnvVar("POD_NAME", "metadata.name"),
    { name: "SPRING_APPLICATION_NAME", value: "stock" },
    { name: "GREETING", value: "stock $(POD_NAME)" },
  ].filter(({ name }) => !changes.env?.some((changed) => changed.name === name));

  const spec = {
    ...options.controller?.pod,
    ...changes.pod,
    affinity: {
      nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, preference }] },
      podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [{ ...sameRevision, topologyKey: hostname }] },
    },
    containers: [{ ...container, env: [...env, ...(changes.env ?? [])] }],
  };

  return {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name: "stock", namespace: appNamespace },
    spec: {
      replicas: changes.replicas ?? 2,
      // With neither the gate nor the hooks, a pod is ready up to one check interval before it passes in Consul.
      minReadySeconds: options.springDiscovery === "none" ? 12 : 0,
      strategy: { rollingUpdate: { maxSurge: 2, maxUnavailable: 0 } },
      selector: { matchLabels: labels },
      template: { metadata: { labels: { ...labels, ...changes.labels } }, spec },
    },
  };
}

function buildProbes(options: WorkloadOptions, timeoutSeconds: number): object {
  const labels = { app: "probe" };
  const probe = {
    name: "probe",
    image: images.node,
    command: ["node", "/workload/probe.js", String(timeoutSeconds)],
    // Each getaddrinfo call occupies a thread until it returns.
    env: [...buildAccess("orders", options).environment, { name: "UV_THREADPOOL_SIZE", value: "128" }],
    resources,
    volumeMounts: [{ name: "samples", mountPath: "/samples" }],
  };
  const volumes = [{ name: "samples", hostPath: { path: "/var/lib/probe", type: "DirectoryOrCreate" } }];

  return {
    apiVersion: "apps/v1",
    kind: "DaemonSet",
    metadata: { name: "probe", namespace: appNamespace },
    spec: {
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers: [probe], volumes } },
    },
  };
}
