import { serviceTtl } from "../../lib/consul/config";

interface StubDomain {
  /** The IPv4 address of the consul-dns Service, with `:port` unless that is 53. CoreDNS does not accept a DNS name. */
  readonly address: string;
  /** The port that CoreDNS listens on, as set in its Corefile. Almost always 53. */
  readonly port: number;
}

/**
 * Renders the CoreDNS server block that forwards `.consul` queries to the agents. NXDOMAIN is cached for only 1 s, so a
 * service that has just started is found quickly. If no agent responds, CoreDNS serves stale answers for 30 s.
 *
 * Be careful when adding an option. An unknown one crashes CoreDNS at its next start, which takes down the cluster's
 * DNS. CoreDNS 1.9.2 supports all options used here (docs/facts/cloud.md).
 */
export function renderStubDomain({ address, port }: StubDomain): string {
  return `consul:${port} {
    errors
    cache {
        success 9984 ${serviceTtl} 0
        denial 9984 1 0
        serve_stale 30s verify
    }
    forward . ${address}
    loadbalance
}
`;
}

/** Renders the server block with instructions for adding it to CoreDNS manually. */
export function renderStubDomainSnippet(domain: StubDomain): string {
  return `# <name>.service.consul for pods, by CoreDNS 1.9.2 or later: an older one ends at its next start.
# Where it goes depends on who runs the cluster's CoreDNS:
# - unmanaged, as on ACK by default: at the end of Corefile in the ConfigMap kube-system/coredns; it is read again by itself
# - managed by ACK: as a zone of the CustomDNSConfig "default", name: consul, forward.upstreams: [${domain.address}]
# - with \`import custom/*.server\` in its Corefile: consul:dns.coredns: patch lets \`pulumi up\` put it into coredns-custom
${renderStubDomain(domain)}`;
}
