import { ports } from "../../../lib/consul/config/node-config";
import { formatDocsPath } from "../../../lib/util/hints";
import type { Pair } from "./application";
import { Context, retryCheck } from "./context";
import { findServiceAddress } from "./kubernetes";
import { describeManagedDnsFix, findManagedDns, listConsulUpstreams } from "./managed-dns";
import { HopCheck, fail, pass, warn } from "./report";

const dnsServiceName = "consul-dns";
const kubernetesServiceName = "kubernetes.default.svc.cluster.local.";
const noResponse = "no response";
const missingTool = "no nslookup";
const useOfficialImage = "Use the official Consul image, or add BusyBox to yours";

export interface Lookup {
  readonly addresses: readonly string[];
  /** The response code, such as NXDOMAIN, or another reason why there are no addresses. */
  readonly error: string;
}

/** Parses the output of nslookup from BusyBox or BIND. Addresses before the first `Name:` are those of the server. */
export function parseLookup(output: string): Lookup {
  const answers = output.split(/^Name:/m).slice(1);
  const addresses = answers.flatMap((answer) => /^Address:\s*([\d.]+)\s*$/m.exec(answer)?.[1] ?? []);

  const responseCode = /\b(NXDOMAIN|SERVFAIL|REFUSED)\b/.exec(output)?.[1];
  const isUnreachable = /timed out|no servers could be reached|Connection refused/i.test(output);
  return { addresses, error: responseCode ?? (isUnreachable ? noResponse : "no matching address") };
}

export function checkAgentDns(context: Context, pair: Pair): Promise<HopCheck> {
  const hop = "agent-dns";
  const { node, address, pod } = pair.reader.agent;
  const inspect = `Read \`kubectl -n ${context.namespace} logs ${pod.metadata.name}\``;

  const attempt = async (): Promise<HopCheck> => {
    const error = await resolveService(context, pair, `${address}:${ports.dns}`);
    if (error === undefined) return pass(hop, `the agent on ${node} resolved it on UDP ${ports.dns}`);
    if (error === missingTool) {
      return warn(hop, "DNS was not tested, because the image has no nslookup", useOfficialImage);
    }

    const fixes: Record<string, string> = {
      [noResponse]: `Allow pods to reach their node on UDP and TCP ${ports.dns}. Check NetworkPolicies and the node's firewall`,
      NXDOMAIN: "DNS queries carry no token. Let the anonymous token read services and nodes",
    };
    return fail(
      hop,
      `the agent on ${node} did not resolve the service on UDP ${ports.dns}: ${error}`,
      fixes[error] ?? inspect,
    );
  };
  return retryCheck(context, attempt, (reason) => fail(hop, `cannot send a query: ${reason}`, inspect));
}

/** Resolves the service as an application does. If that fails, finds out which of the hops behind CoreDNS is broken. */
export async function checkClusterDns(context: Context, pair: Pair): Promise<HopCheck> {
  const hop = "cluster-dns";

  const attempt = async (): Promise<HopCheck> => {
    const error = await resolveService(context, pair);
    if (error === undefined) return pass(hop, `the pod on ${pair.reader.agent.node} resolved it through CoreDNS`);

    const serviceAddress = await findServiceAddress(context, dnsServiceName);
    if (serviceAddress === undefined) {
      return fail(hop, `the Service ${dnsServiceName} does not exist`, "Run `pulumi up --refresh`");
    }

    const { upstreams, fix, reloadFix } = await inspectForwarding(context, serviceAddress);
    if (upstreams === undefined) return warn(hop, "CoreDNS does not forward .consul names yet", fix);
    if (!upstreams.some((upstream) => upstream.split(":").includes(serviceAddress))) {
      const message = `CoreDNS does not forward .consul to ${serviceAddress}, the address of the Service ${dnsServiceName}`;
      return fail(hop, message, fix);
    }

    const serviceError = await resolveService(context, pair, `${serviceAddress}:53`);
    if (serviceError !== undefined) {
      const message = `CoreDNS to agent: the Service ${dnsServiceName} does not resolve the service: ${serviceError}`;
      return fail(hop, message, `Allow UDP and TCP ${ports.dns} from pods to every node, and check kube-proxy`);
    }
    return describeCoreDnsFailure(context, pair, error, reloadFix);
  };

  const inspect = "Check the CoreDNS pods in kube-system";
  return retryCheck(context, attempt, (reason) => fail(hop, `cannot send a query: ${reason}`, inspect));
}

/** How CoreDNS is configured to forward `.consul`. */
interface Forwarding {
  /** Includes each upstream as IP or IP:PORT. Undefined if no configuration for the domain was found. */
  readonly upstreams: readonly string[] | undefined;
  /** How to configure it. */
  readonly fix: string;
  /** What to check if it is configured, but has no effect. */
  readonly reloadFix: string;
}

async function inspectForwarding(context: Context, serviceAddress: string): Promise<Forwarding> {
  const { dns } = context.settings;

  const managed = await findManagedDns(context.api);
  if (managed !== undefined) {
    return {
      upstreams: listConsulUpstreams(managed),
      fix: describeManagedDnsFix(managed, serviceAddress),
      reloadFix: "Check that ACK has applied the CustomDNSConfig default",
    };
  }

  if (dns.coredns === "patch") {
    const reloadFix = `Check that CoreDNS mounts and imports the ConfigMap ${dns.configMap}, then restart it`;
    return { upstreams: [serviceAddress], fix: "Run `pulumi up --refresh`", reloadFix };
  }

  const addSnippet = `Add the output of \`pulumi stack output -s ${context.stack} dnsSnippet\` to CoreDNS (${formatDocsPath("operations/dns.md")})`;
  const stubDomain = await findStubDomain(context);
  return {
    upstreams: stubDomain?.split(/\s+/),
    fix: stubDomain === undefined ? addSnippet : `${addSnippet}, in place of the old block`,
    reloadFix: "Check that CoreDNS has reloaded its Corefile",
  };
}

async function describeCoreDnsFailure(
  context: Context,
  { reader }: Pair,
  error: string,
  reloadFix: string,
): Promise<HopCheck> {
  // A query that CoreDNS cannot forward times out too. Any response for a name of its own shows that it is reachable.
  const control = await context
    .connectFromPod(reader.name, "")
    .runScript("remote/verify/lookup.sh", [kubernetesServiceName]);
  if (parseLookup(control).error === noResponse) {
    const fix = "Check that the CoreDNS pods in kube-system are ready, and that NetworkPolicies allow port 53";
    return fail("cluster-dns", "pod to CoreDNS: no response", fix);
  }

  const message = `CoreDNS to agent: CoreDNS does not resolve the service (${error}), although the Service ${dnsServiceName} resolves it`;
  return fail(
    "cluster-dns",
    message,
    `${reloadFix}. If it has, allow its pods to reach the nodes on port ${ports.dns}`,
  );
}

/** @returns why the reader's query did not return the writer's address, or undefined if it did */
async function resolveService(
  context: Context,
  { writer, reader }: Pair,
  server?: string,
): Promise<string | undefined> {
  const args = [`${context.runName}.service.consul.`, ...(server === undefined ? [] : [server])];
  const output = await context.connectFromPod(reader.name, "").runScript("remote/verify/lookup.sh", args);
  if (output === "") return missingTool;

  const { addresses, error } = parseLookup(output);
  return addresses.includes(writer.address) ? undefined : error;
}

/** Returns the Corefile from the server block of Consul's domain on. Undefined if it has none or cannot be read. */
async function findStubDomain({ api }: Context): Promise<string | undefined> {
  const response = await api("GET", "/api/v1/namespaces/kube-system/configmaps/coredns").catch(() => undefined);
  const { data } = JSON.parse(response?.body ?? "{}") as { data?: { Corefile?: string } };

  const lines = (data?.Corefile ?? "").split("\n");
  const start = lines.findIndex((line) => /^\s*consul\.?(:\d+)?\s*\{/.test(line));
  return start < 0 ? undefined : lines.slice(start).join("\n");
}
