// Checks of an ACK cluster through the ACK API. Those that use its API server are in ../kubernetes.ts.

import { AckClusterDetail, findCluster, listAddons, listNodePools } from "../../../../lib/alicloud/ack-queries";
import { findVSwitch, listRoutes, Route, VSwitch } from "../../../../lib/alicloud/vpc-queries";
import { isNewer } from "../../../../lib/consul/versions/releases";
import { formatDocsPath } from "../../../../lib/util/hints";
import type { PlainSettings } from "../../../../settings";
import { cidrContains, isCidr, isCovered } from "../../../../lib/util/ip";
import { fail, Finding, ok, unknown, warn } from "../../../report/finding";
import { CloudCheck, Context, requireSettings } from "../context";
import { attempt, attemptEach, createBlockedError } from "../findings";
import { readEcsServers } from "../servers-stack";
import { getVSwitch, withServers } from "./servers";

/** `serve_stale … verify` in the stub domain needs it (docs/operations/dns.md). */
const minCoreDnsVersion = "1.9.2";

const usesAck = ({ cluster }: PlainSettings) => cluster?.ackClusterId !== undefined;
export const hasAckAgents = (settings: PlainSettings) =>
  usesAck(settings) && settings.agents?.platform === "kubernetes";

/** The servers of an agent stack may be on ECS. */
export const hasAckAgentsOfEcsServers = (settings: PlainSettings) =>
  hasAckAgents(settings) && (settings.servers?.platform === "ecs" || settings.serversStack !== undefined);

export const clusterChecks: readonly CloudCheck[] = [
  { id: "cluster", blocks: ["cluster"], applies: usesAck, run: checkCluster },
  { id: "cluster-vpc", blocks: ["servers", "serversStack"], applies: hasAckAgentsOfEcsServers, run: checkClusterVpc },
];

export const coreDnsCheck: CloudCheck = {
  id: "coredns",
  blocks: ["cluster", "agents"],
  applies: hasAckAgents,
  run: checkCoreDns,
};

function findStackCluster(context: Context): Promise<AckClusterDetail | undefined> {
  requireSettings(context, "cluster.ackClusterId");
  return findCluster(context.api, context.settings.cluster?.ackClusterId ?? "");
}

/** @throws BlockedError if the cluster does not exist in the stack's region */
export async function getCluster(context: Context): Promise<AckClusterDetail> {
  const cluster = await findStackCluster(context);
  if (cluster?.region !== context.api.region) throw createBlockedError("cluster");
  return cluster;
}

/** The vSwitches in which the node pools create nodes. */
export async function listNodeVSwitches(context: Context): Promise<VSwitch[]> {
  const cluster = await getCluster(context);
  const pools = await listNodePools(context.api, cluster.id);
  const ids = pools.length > 0 ? pools.flatMap(({ vswitchIds }) => vswitchIds) : cluster.vswitchIds;

  const vswitches = await Promise.all([...new Set(ids)].map((id) => findVSwitch(context.api, id)));
  return vswitches.filter((vswitch) => vswitch !== undefined);
}

async function checkCluster(context: Context): Promise<Finding[]> {
  const { agents, backups, cluster: access } = context.settings;
  const { region } = context.api;

  const cluster = await findStackCluster(context);
  const correctId = "Correct consul:cluster.ackClusterId or alicloud:region.";
  if (cluster === undefined) return [fail(`the ACK cluster ${access?.ackClusterId} does not exist`, correctId)];
  if (cluster.region !== region) return [fail(`${cluster.name} is in ${cluster.region}, not in ${region}`, correctId)];

  const { name, state, profile } = cluster;
  const findings = [ok(`${name} runs Kubernetes ${cluster.version}`)];
  if (state !== "running") {
    const isBusy = /^(updating|upgrading|removing|draining|scaling)$/.test(state);
    findings.push(
      (isBusy ? warn : fail)(`${name} is in the state ${state}`, "Wait until it is running, or repair it."),
    );
  }
  if (agents?.platform === "kubernetes" && /^(Serverless|Acs)$/.test(profile)) {
    const message = `${name} is a serverless cluster, which cannot run a DaemonSet on the host network`;
    findings.push(fail(message, "Use an ACK managed or dedicated cluster with ECS nodes."));
  }
  if (cluster.publicEndpoint === undefined && !access?.privateEndpoint) {
    const fix = "Set consul:cluster.privateEndpoint to true, or bind an EIP to its API server.";
    findings.push(warn(`${name} has no public endpoint, which \`pulumi up\` requests from ACK`, fix));
  }
  if (backups?.rrsa !== undefined && !cluster.rrsaEnabled) {
    const fix = `Enable RRSA on the cluster's Basic Information page. See ${formatDocsPath("operations/snapshots.md")}.`;
    findings.push(fail(`RRSA is disabled on ${name}, so the snapshot pod cannot upload`, fix));
  }
  return findings;
}

async function checkClusterVpc(stackContext: Context): Promise<Finding | Finding[]> {
  const stack = await readEcsServers(stackContext, "servers.vpcId");
  if (stack === undefined) return [];

  const context = withServers(stackContext, stack.servers);
  const { vpcId } = stack.servers;

  const cluster = await getCluster(context);
  if (cluster.vpcId === vpcId) return ok("the cluster is in the servers' VPC");

  const nodeCidrs = (await listNodeVSwitches(context)).map(({ cidr }) => cidr);
  const different = `${cluster.name} is in ${cluster.vpcId} and the servers are in ${vpcId}`;
  return attemptEach(context.servers, async (server) => {
    const { routeTableId } = await getVSwitch(context, server);
    const routes = await listRoutes(context.api, routeTableId);
    const remoteCidrs = routes
      .filter(({ destination, nextHop }) => isCidr(destination) && /Peer|Attachment|Router|Vpn|CEN/i.test(nextHop.type))
      .map(({ destination }) => destination);

    const unrouted = nodeCidrs.filter((cidr) => !isCovered(cidr, remoteCidrs));
    if (nodeCidrs.length > 0 && unrouted.length === 0) {
      return ok(`${different}, which has a route to the nodes`);
    }

    const unclear = routes.find((route) => mayLeadTo(route, unrouted));
    if (unclear) {
      const message = `${different}, whose route from ${unclear.destination} to ${unclear.nextHop.id} doctor cannot follow`;
      return unknown(message, "Check that it leads to the nodes, and pass --skip cluster-vpc.");
    }

    const fix = `Move the servers to ${cluster.vpcId}, or connect the VPCs with a peering connection or CEN.`;
    return fail(`${different}, which has no route to the nodes`, fix);
  });
}

/** A destination can be a prefix list, and a next hop can be a firewall or a router on an instance. */
function mayLeadTo({ destination, nextHop }: Route, cidrs: readonly string[]): boolean {
  if (/^(local|service|NatGateway|Ipv4Gateway|GatewayEndpoint)$/i.test(nextHop.type)) return false;
  return !isCidr(destination) || cidrs.some((cidr) => cidrContains(destination, cidr));
}

async function checkCoreDns(context: Context): Promise<Finding[]> {
  requireSettings(context, "dns");
  const { clusterIp } = context.settings.dns;
  const { id, serviceCidr } = await getCluster(context);

  const findings = await attempt(() => checkCoreDnsAddon(context, id));
  if (clusterIp !== undefined && isCidr(serviceCidr) && !cidrContains(serviceCidr, clusterIp)) {
    const message = `consul:dns.clusterIp ${clusterIp} is outside the cluster's Service CIDR block`;
    findings.push(fail(message, `Set it to a free address in ${serviceCidr}.`));
  }
  return findings;
}

async function checkCoreDnsAddon({ api, settings: { dns } }: Context, clusterId: string): Promise<Finding> {
  const addons = await listAddons(api, clusterId);

  if (addons.some(({ name }) => name === "managed-coredns")) {
    const fix = `Set consul:dns.coredns to snippet, pin dns.clusterIp and add a CustomDNSConfig. See ${formatDocsPath("operations/dns.md")}.`;
    if (dns.coredns === "patch") return fail("CoreDNS is managed by ACK, so it has no ConfigMap to patch", fix);
    if (dns.clusterIp === undefined) {
      return warn("CoreDNS is managed by ACK and needs a fixed address to forward to", fix);
    }
    return ok(`CoreDNS is managed by ACK: a CustomDNSConfig must forward the zone consul to ${dns.clusterIp}`);
  }

  const addon = addons.find(({ name }) => name === "coredns");
  if (addon === undefined) {
    const fix = `Install it, or check that your own CoreDNS is ${minCoreDnsVersion} or later.`;
    return warn("the cluster does not have ACK's CoreDNS add-on", fix);
  }

  const fix = `Upgrade the CoreDNS add-on to ${minCoreDnsVersion} or later in the ACK console.`;
  const version = /^v?(\d+\.\d+\.\d+)/.exec(addon.version)?.[1];
  if (version === undefined) return unknown(`cannot parse the CoreDNS version "${addon.version}"`, fix);
  if (isNewer(minCoreDnsVersion, version)) return fail(`CoreDNS ${version} would crash on the consul block`, fix);
  return ok(`CoreDNS ${version}`);
}
