/** The applications that run throughout a scenario: two instances of `stock`, and a probe on every node. */
import { readFileSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../../cli/project/paths";
import { images } from "./images";
import { Kubectl } from "./kubectl";

interface Deployment {
  readonly spec: {
    readonly selector: object;
    readonly template: { readonly metadata: object; readonly spec: { readonly containers: readonly object[] } };
  };
}

export const appNamespace = "shop";

/** The settings that give the applications their tokens. */
export const apps = [
  { name: "orders", namespace: appNamespace, services: ["orders"], kv: { read: ["config/orders/"] } },
  { name: "stock", namespace: appNamespace, services: ["stock"] },
];

/** The configuration that examples/node-app needs before it is ready. */
export const ordersConfig = { key: "config/orders/data", value: "greeting: hello" };

/** Without a request, a container gets almost no CPU while the kubelet is busy, and would look dead. */
const resources = { requests: { cpu: "200m" } };

export async function createAppNamespace(kubectl: Kubectl): Promise<void> {
  await kubectl.apply({ apiVersion: "v1", kind: "Namespace", metadata: { name: appNamespace } });
}

export async function deployWorkload(kubectl: Kubectl): Promise<void> {
  await kubectl.apply(buildStock(), buildProbes());
  await kubectl.waitForRollout(appNamespace, "deployment/stock");
  await kubectl.waitForRollout(appNamespace, "daemonset/orders");
}

function buildEnv(app: string): object[] {
  const fromField = (name: string, fieldPath: string) => ({ name, valueFrom: { fieldRef: { fieldPath } } });
  return [
    fromField("HOST_IP", "status.hostIP"),
    fromField("POD_IP", "status.podIP"),
    fromField("POD_NAME", "metadata.name"),
    { name: "CONSUL_HTTP_ADDR", value: "http://$(HOST_IP):8500" },
    { name: "CONSUL_HTTP_TOKEN", valueFrom: { secretKeyRef: { name: `${app}-consul-token`, key: "token" } } },
  ];
}

/** The instances run on different nodes. They prefer the second and third, which leaves the first to CoreDNS. */
function buildStock(): object {
  const labels = { app: "stock" };
  const hostname = "kubernetes.io/hostname";
  const preference = { matchExpressions: [{ key: hostname, operator: "NotIn", values: ["node-1"] }] };
  const sameRevision = { labelSelector: { matchLabels: labels }, matchLabelKeys: ["pod-template-hash"] };

  const spec = {
    affinity: {
      nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, preference }] },
      podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [{ ...sameRevision, topologyKey: hostname }] },
    },
    containers: [
      {
        name: "stock",
        image: images.node,
        command: ["node", "/workload/stock.js"],
        env: buildEnv("stock"),
        resources,
        readinessProbe: { httpGet: { port: 9090 }, periodSeconds: 2, timeoutSeconds: 5 },
      },
    ],
  };

  return {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name: "stock", namespace: appNamespace },
    spec: {
      replicas: 2,
      // A new instance is critical in Consul until its first check, up to one interval after it registers.
      minReadySeconds: 12,
      strategy: { rollingUpdate: { maxSurge: 2, maxUnavailable: 0 } },
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec },
    },
  };
}

/** Runs the pod of examples/kubernetes.yaml on every node, with the probe as a second container. */
function buildProbes(): object {
  const { spec } = parse(readFileSync(join(programDir, "examples/kubernetes.yaml"), "utf8")) as Deployment;
  const podSpec = spec.template.spec;

  const orders = { ...podSpec.containers[0], image: images.node, command: ["node", "/orders/app.js"] };
  const probe = {
    name: "probe",
    image: images.node,
    command: ["node", "/workload/probe.js"],
    // Each getaddrinfo call occupies a thread until it returns.
    env: [...buildEnv("orders"), { name: "UV_THREADPOOL_SIZE", value: "128" }],
    resources,
    volumeMounts: [{ name: "samples", mountPath: "/samples" }],
  };
  const volumes = [{ name: "samples", hostPath: { path: "/var/lib/probe", type: "DirectoryOrCreate" } }];

  return {
    apiVersion: "apps/v1",
    kind: "DaemonSet",
    metadata: { name: "orders", namespace: appNamespace },
    spec: {
      selector: spec.selector,
      template: { metadata: spec.template.metadata, spec: { ...podSpec, containers: [orders, probe], volumes } },
    },
  };
}
