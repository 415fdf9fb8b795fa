import { ConfigMapPatch } from "@pulumi/kubernetes/core/v1/configMapPatch";
import * as pulumi from "@pulumi/pulumi";
import { ports } from "../../lib/consul/config";
import { DnsSettings } from "../../settings";
import { ClusterAccess } from "./cluster";
import { buildLabels, createComponent, createNodeLocalService } from "./objects";
import { renderStubDomain, renderStubDomainSnippet } from "./stub-domain";

/**
 * Resolves `.consul` names for pods. CoreDNS forwards these queries to the node-local `consul-dns` Service, so the
 * agent on the CoreDNS pod's node answers, not the agent on the querying pod's node (docs/dns.md).
 * @returns the configuration to add to CoreDNS manually. Empty if `pulumi up` adds it.
 */
export function createClusterDns(settings: DnsSettings, cluster: ClusterAccess): pulumi.Output<string> {
  // The Service selects the agents' pods.
  const component = { ...createComponent("ClusterDns", "dns", cluster), labels: buildLabels("agent") };
  const { name, parent } = component;

  const service = createNodeLocalService(component, "consul-dns", {
    clusterIP: settings.clusterIp,
    ports: [
      { name: "dns-tcp", protocol: "TCP", port: 53, targetPort: ports.dns },
      { name: "dns-udp", protocol: "UDP", port: 53, targetPort: ports.dns },
    ],
  });
  const stubDomain = service.spec.clusterIP.apply((address) => ({ address, port: settings.port }));
  if (settings.coredns !== "patch") return stubDomain.apply(renderStubDomainSnippet);

  // Add a separate key to a ConfigMap that CoreDNS imports. Never patch the Corefile: it is a single field, so
  // server-side apply would own all of it, and `pulumi destroy` would remove it and leave the cluster without DNS.
  const metadata = {
    name: settings.configMap,
    namespace: settings.configMapNamespace,
    annotations: { "pulumi.com/patchFieldManager": "consul-dns" },
  };
  const data = { [settings.key]: stubDomain.apply(renderStubDomain) };
  new ConfigMapPatch(`${name}-stub-domain`, { metadata, data }, { parent });

  return pulumi.output("");
}
