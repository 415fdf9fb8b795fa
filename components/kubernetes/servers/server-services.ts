import { Service } from "@pulumi/kubernetes/core/v1/service";
import { Ingress } from "@pulumi/kubernetes/networking/v1/ingress";
import { ports } from "../../../lib/consul/config/node-config";
import { apiServiceName, serverStatefulSetName } from "../../../lib/pod/pod";
import { KubernetesServersSettings } from "../../../settings";
import { Component, skipAwait } from "../cluster/objects";

interface NamedPort {
  readonly name: string;
  readonly port: number;
  readonly protocol: string;
}

type IngressSettings = NonNullable<NonNullable<KubernetesServersSettings["ui"]>["ingress"]>;

export const gossipPorts: readonly NamedPort[] = [
  { name: "gossip-tcp", port: ports.gossip, protocol: "TCP" },
  { name: "gossip-udp", port: ports.gossip, protocol: "UDP" },
];

const httpsPort: NamedPort = { name: "https", port: ports.https, protocol: "TCP" };

export function getServerPorts(grpcEnabled: boolean): NamedPort[] {
  const serverPorts = [{ name: "rpc", port: ports.rpc, protocol: "TCP" }, ...gossipPorts, httpsPort];
  if (grpcEnabled) serverPorts.push({ name: "grpc", port: ports.grpc, protocol: "TCP" });
  return serverPorts;
}

/** Creates a headless Service for per-pod DNS names, a load-balanced Service for the API, and the UI's Ingress. */
export function createServerServices(
  component: Component,
  { grpc, ui }: KubernetesServersSettings,
): { headless: Service; api: Service } {
  const { name, namespace, labels, parent } = component;
  const toServicePort = (port: NamedPort) => ({ ...port, targetPort: port.name });

  const headless = new Service(
    `${name}-headless`,
    {
      metadata: { name: serverStatefulSetName, namespace, labels, annotations: skipAwait },
      spec: {
        selector: labels,
        ports: getServerPorts(grpc).map(toServicePort),
        clusterIP: "None",
        // Starting servers find each other by pod DNS name, so the names must resolve before the pods are ready.
        publishNotReadyAddresses: true,
      },
    },
    { parent },
  );

  // For operators, Jobs and the Ingress.
  const api = new Service(
    `${name}-api`,
    {
      metadata: { name: apiServiceName, namespace, labels, annotations: skipAwait },
      spec: { selector: labels, ports: [toServicePort(httpsPort)] },
    },
    { parent },
  );

  if (ui?.ingress) createUiIngress(component, ui.ingress, api);

  return { headless, api };
}

function createUiIngress({ name, namespace, labels, parent }: Component, ingress: IngressSettings, api: Service): void {
  const { host } = ingress;
  const annotations = ingress.annotations ?? {
    "nginx.ingress.kubernetes.io/backend-protocol": "HTTPS",
    "nginx.ingress.kubernetes.io/whitelist-source-range": ingress.sourceRanges.join(","),
  };
  const backend = { service: { name: api.metadata.name, port: { name: httpsPort.name } } };

  new Ingress(
    `${name}-ui`,
    {
      metadata: { name: "consul-ui", namespace, labels, annotations: { ...skipAwait, ...annotations } },
      spec: {
        ingressClassName: ingress.class,
        tls: [{ hosts: [host], secretName: ingress.tlsSecret }],
        rules: [{ host, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }],
      },
    },
    { parent },
  );
}
