import { clusterDnsAddress } from "./control-plane";
import { images } from "./images";

const corefile = `.:53 {
    errors
    kubernetes cluster.local
    cache 30
}
import custom/*.server
`;

/**
 * Returns the manifests of CoreDNS. There is one replica, on a known node, so that a fault on that node is the worst
 * case. It loads extra server blocks from the ConfigMap `coredns-custom` when it starts.
 */
export function buildCoreDnsManifests(nodeName: string): object[] {
  const labels = { "k8s-app": "kube-dns" };
  const metadata = (name: string) => ({ name, namespace: "kube-system" });
  const rbac = "rbac.authorization.k8s.io";

  const container = {
    name: "coredns",
    image: images.coredns,
    command: ["coredns", "-conf", "/etc/coredns/Corefile"],
    resources: { requests: { cpu: "100m" } },
    readinessProbe: { tcpSocket: { port: 53 }, periodSeconds: 2 },
    volumeMounts: [
      { name: "coredns", mountPath: "/etc/coredns" },
      { name: "coredns-custom", mountPath: "/etc/coredns/custom" },
    ],
  };
  const podSpec = {
    nodeName,
    dnsPolicy: "Default",
    containers: [container],
    volumes: container.volumeMounts.map(({ name }) => ({ name, configMap: { name } })),
  };

  return [
    { apiVersion: "v1", kind: "ConfigMap", metadata: metadata("coredns"), data: { Corefile: corefile } },
    { apiVersion: "v1", kind: "ConfigMap", metadata: metadata("coredns-custom") },
    {
      apiVersion: `${rbac}/v1`,
      kind: "ClusterRoleBinding",
      metadata: { name: "coredns" },
      roleRef: { apiGroup: rbac, kind: "ClusterRole", name: "view" },
      subjects: [{ kind: "ServiceAccount", ...metadata("default") }],
    },
    {
      apiVersion: "v1",
      kind: "Service",
      metadata: metadata("kube-dns"),
      spec: {
        clusterIP: clusterDnsAddress,
        selector: labels,
        ports: ["UDP", "TCP"].map((protocol) => ({ name: protocol.toLowerCase(), port: 53, protocol })),
      },
    },
    {
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata: metadata("coredns"),
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: podSpec } },
    },
  ];
}
