import { findSecurityGroup, SecurityGroup } from "../../../../lib/alicloud/ecs-queries";
import { admitsAsMember, evaluateIngress, Source, Traffic } from "../../../../lib/alicloud/security-group-rules";
import { ports } from "../../../../lib/consul/config/node-config";
import { getNodeSecurityGroupId } from "../../../../settings/ownership";
import { fail, Finding, hasFailure, ok, unknown, warn } from "../../../report/finding";
import { CloudCheck, Context, requireSettings } from "../context";
import { attempt, attemptEach } from "../findings";
import { getCluster, hasAckAgents } from "./cluster";
import { listNodeSources, listPodSources, listPools, Pool } from "./traffic-sources";

const gossipTraffic: Traffic = { port: ports.gossip, protocols: ["TCP", "UDP"] };
const httpTraffic: Traffic = { port: ports.http, protocols: ["TCP"] };
const gossip = `gossip (TCP and UDP ${ports.gossip})`;

export const securityGroupCheck: CloudCheck = {
  id: "node-security-group",
  blocks: ["servers", "agents", "cluster"],
  applies: (settings) => hasAckAgents(settings) || getNodeSecurityGroupId(settings) !== undefined,
  run: checkNodeSecurityGroups,
};

async function checkNodeSecurityGroups(context: Context): Promise<Finding[]> {
  requireSettings(context, "servers.nodeSecurityGroupId", "agents.nodeSecurityGroupId");
  const { api, settings } = context;

  const id = getNodeSecurityGroupId(settings);
  const group = id === undefined ? undefined : await findSecurityGroup(api, id);
  if (id !== undefined && group === undefined) {
    const fix = "Set nodeSecurityGroupId to the security group of the cluster's node pools.";
    return [fail(`the security group ${id} does not exist in ${api.region}`, fix)];
  }

  if (hasAckAgents(settings)) return attempt(() => checkNodePools(context, group));
  if (group === undefined) return [];

  const findings = [checkServerGossip(context, "the nodes", [withStackRules(context, group)], [group.id])];
  if (settings.servers?.platform === "ecs") {
    requireSettings(context, "servers.vpcId");
    const { vpcId } = settings.servers;
    const fix = "Correct nodeSecurityGroupId, or make sure that the two VPCs are connected.";
    if (group.vpcId !== vpcId) findings.push(warn(`${group.id} is in ${group.vpcId}, not in ${vpcId}`, fix));
  }
  return findings;
}

/** @param managed the group to which the stack adds its rules */
async function checkNodePools(context: Context, managed: SecurityGroup | undefined): Promise<Finding[]> {
  const cluster = await getCluster(context);
  const pools = await listPools(context);

  const usedIds = [...new Set(pools.flatMap(({ groupIds }) => groupIds))];
  if (managed && managed.vpcId !== cluster.vpcId) {
    const fix = `Set nodeSecurityGroupId to a security group of the node pools in ${cluster.vpcId}.`;
    return [fail(`${managed.id} is in ${managed.vpcId}, and the cluster is in ${cluster.vpcId}`, fix)];
  }

  const findings = await attemptEach(pools, async (pool) => {
    const groups = await listGroups(context, pool);
    const planned = groups.map((group) => (group.id === managed?.id ? withStackRules(context, group) : group));

    const betweenNodes = await attempt(() => checkNodeGossip(context, pool.label, groups, pools));
    return [...betweenNodes, checkServerGossip(context, pool.label, planned, usedIds)];
  });

  if (managed && !usedIds.includes(managed.id)) {
    const message = `no node pool of ${cluster.name} uses the security group ${managed.id}`;
    const fix = `Set nodeSecurityGroupId to ${usedIds.join(" or ")}`;
    if (hasFailure(findings)) return [fail(message, `${fix}.`)];

    findings.push(warn(message, `${fix}, unless it is for other nodes, such as Karpenter's.`));
  }
  return [...findings, ...(await attempt(() => checkControllerTraffic(context, pools)))];
}

async function listGroups({ api }: Context, { groupIds }: Pool): Promise<SecurityGroup[]> {
  const groups = await Promise.all(groupIds.map((id) => findSecurityGroup(api, id)));
  return groups.filter((group) => group !== undefined);
}

/** The addresses of the stack's own ECS servers. Those of another stack are not known before it is deployed. */
function listServerAddresses(context: Context): string[] {
  const { servers } = context.settings;
  if (servers?.platform !== "ecs") return [];

  requireSettings(context, ...servers.nodes.map((_, i) => `servers.nodes[${i}].address`));
  return servers.nodes.map(({ address }) => address);
}

/** Adds the rules that `allowGossipFromServers` creates. */
function withStackRules(context: Context, group: SecurityGroup): SecurityGroup {
  const common = { policy: "Accept", priority: 1, portRange: `${ports.gossip}/${ports.gossip}` };
  const rules = listServerAddresses(context).flatMap((address) =>
    gossipTraffic.protocols.map((protocol) => ({ ...common, protocol, sourceCidr: `${address}/32` })),
  );
  return { ...group, ingressRules: [...group.ingressRules, ...rules] };
}

function checkServerGossip(
  context: Context,
  label: string,
  groups: readonly SecurityGroup[],
  nodeGroupIds: readonly string[],
): Finding {
  const addresses = listServerAddresses(context);
  const ids = groups.map(({ id }) => id).join(", ");
  if (addresses.length === 0) return ok(`${ids} exists`);

  // The servers have a group of their own. A rule may refer to it, but its ID is not known here.
  const sources = addresses.map((cidr) => ({ cidr, groupIds: undefined }));
  const foreignGroups = groups.map((group) => ({
    ...group,
    allowsMembers: false,
    ingressRules: group.ingressRules.filter(({ sourceGroupId = "" }) => !nodeGroupIds.includes(sourceGroupId)),
  }));

  const verdict = evaluateIngress(foreignGroups, sources, gossipTraffic);
  if (verdict === "allowed") return ok(`the servers can gossip with ${label}`);

  const managedId = getNodeSecurityGroupId(context.settings);
  const allow = `Allow ${gossip} from ${addresses.join(", ")} in ${ids}`;
  let fix = `${allow}.`;
  if (managedId === undefined) fix = `Set consul:servers.nodeSecurityGroupId to ${groups[0]?.id}.`;
  else if (groups.some(({ id }) => id === managedId)) fix = `Remove the Drop rule of priority 1 from ${ids}.`;

  if (verdict === "unclear") return unknown(`cannot tell whether ${ids} admits ${gossip} from the servers`, fix);
  return fail(`${ids} blocks ${gossip} from the servers to ${label}`, fix);
}

async function checkNodeGossip(
  context: Context,
  label: string,
  groups: readonly SecurityGroup[],
  pools: readonly Pool[],
): Promise<Finding[]> {
  const nonMembers = pools.filter(({ groupIds }) => !admitsAsMember(groups, groupIds));
  const sources = await listNodeSources(context, nonMembers);
  return checkIngress(groups, sources, gossipTraffic, `${gossip} from all of the nodes' vSwitches to ${label}`);
}

/** An application uses only its own node's agent, but the controller uses all of them. */
async function checkControllerTraffic(context: Context, pools: readonly Pool[]): Promise<Finding[]> {
  const { agents } = context.settings;
  if (agents?.platform !== "kubernetes" || !agents.controller.enabled) return [];

  const sources = await listPodSources(context);
  return attemptEach(pools, async (pool) => {
    const description = `TCP ${ports.http} from the controller's pods to ${pool.label}, whose gated pods need that to become ready`;
    return checkIngress(await listGroups(context, pool), sources, httpTraffic, description);
  });
}

function checkIngress(
  groups: readonly SecurityGroup[],
  sources: readonly Source[],
  traffic: Traffic,
  description: string,
): Finding[] {
  const suspects = sources.filter((source) => evaluateIngress(groups, [source], traffic) !== "allowed");
  if (suspects.length === 0) return [];

  const ids = groups.map(({ id }) => id).join(", ");
  const cidrs = [...new Set(suspects.map(({ cidr }) => cidr))].join(", ");
  const fix = `Allow ${traffic.protocols.join(" and ")} ${traffic.port} from ${cidrs} in ${ids}.`;
  if (evaluateIngress(groups, suspects, traffic) === "unclear") {
    return [unknown(`cannot tell whether ${ids} admits ${description}`, fix)];
  }
  // Only a warning, because the rules may name the addresses one by one.
  return [warn(`${ids} does not admit ${description}`, fix)];
}
