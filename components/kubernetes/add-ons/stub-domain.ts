import { maxStale, serviceTtl } from "../../../lib/consul/config/node-config";

interface StubDomain {
  /** The IPv4 address of the consul-dns Service, with `:port` unless that is 53. CoreDNS does not accept a DNS name. */
  readonly address: string;
  /** The port that CoreDNS listens on, as set in its Corefile. Almost always 53. */
  readonly port: number;
  /** Whether to forward AAAA queries to the agents. */
  readonly ipv6?: boolean;
}

/**
 * Answers AAAA queries with "no records". During an outage they would get SERVFAIL, and musl then fails the whole
 * lookup although the A query succeeds. The SOA's TTL of 0 keeps these answers from evicting others from the cache.
 */
const emptyIpv6Answers = `    template IN AAAA {
        authority "consul. 0 IN SOA ns.consul. hostmaster.consul. 1 3600 600 86400 0"
    }
`;

/**
 * Renders the CoreDNS server block that forwards `.consul` queries to the agents (docs/operations/dns.md).
 *
 * - `serve_stale` returns the last answer if the agents or all servers are down. With `verify`, it does so only then.
 * - `denial` has a minimum TTL of 0, as Consul's negative answers do, so they are not cached. A cached NXDOMAIN would
 *   hide the service's later addresses from `serve_stale`.
 * - `cancel` stops retrying after two timeouts of 2 s, so that the stale answer arrives before clients give up at 5 s.
 *
 * Be careful when adding an option. An unknown one crashes CoreDNS at its next start, which takes down the cluster's
 * DNS. CoreDNS 1.9.2 supports all options used here (docs/contributing/assumptions/cloud.md).
 */
export function renderStubDomain({ address, port, ipv6 = false }: StubDomain): string {
  return `consul:${port} {
    errors
    cancel 3s
    cache {
        success 9984 ${serviceTtl} 0
        denial 9984 1 0
        serve_stale ${maxStale} verify
    }
${ipv6 ? "" : emptyIpv6Answers}    forward . ${address}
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
#   It takes no cache settings, so see docs/operations/dns.md for lookups during an outage of all servers.
# - with \`import custom/*.server\` in its Corefile: consul:dns.coredns: patch lets \`pulumi up\` put it into coredns-custom
${renderStubDomain(domain)}`;
}
