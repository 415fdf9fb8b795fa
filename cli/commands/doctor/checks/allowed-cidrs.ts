// Whether the servers' security group admits the nodes of an ACK cluster.

import { findSecurityGroup, listSecurityGroupIds } from "../../../../lib/alicloud/ecs-queries";
import { evaluateIngress, getServersGroupName, Traffic } from "../../../../lib/alicloud/security-group-rules";
import type { VSwitch } from "../../../../lib/alicloud/vpc-queries";
import { ports } from "../../../../lib/consul/config/node-config";
import { isCovered } from "../../../../lib/util/ip";
import { callsApiFromNodes } from "../../../../settings/api-access";
import { fail, Finding, hasFailure, ok, warn } from "../../../report/finding";
import { CloudCheck, Context } from "../context";
import { attempt } from "../findings";
import { formatServersPlace, formatServersUpdate, readEcsServers, ServersStack } from "../servers-stack";
import { hasAckAgentsOfEcsServers, listNodeVSwitches } from "./cluster";

export const allowedCidrsCheck: CloudCheck = {
  id: "allowed-cidrs",
  blocks: ["servers", "serversStack"],
  applies: hasAckAgentsOfEcsServers,
  run: checkAllowedCidrs,
};

async function checkAllowedCidrs(context: Context): Promise<Finding[]> {
  const { settings } = context;
  const stack = await readEcsServers(context, "servers.allowedCidrs");
  if (stack === undefined) return [];

  const vswitches = await listNodeVSwitches(context);
  if (vswitches.length === 0) return [warn("the cluster has no node pool with a vSwitch", "Add a node pool.")];

  const findings = vswitches.map(({ id, cidr }) => {
    if (isCovered(cidr, stack.servers.allowedCidrs.nodes)) return ok("the servers admit every node pool's vSwitch");

    const fix = `Add ${cidr} to consul:servers.allowedCidrs.nodes${formatServersPlace(settings)}.`;
    return fail(`nodes in ${id} (${cidr}) cannot reach the servers`, fix);
  });
  // A stack with both servers and agents opens the API by itself, and in the same update.
  if (settings.serversStack === undefined) return findings;

  if (callsApiFromNodes(settings)) findings.push(...vswitches.map((vswitch) => checkApi(context, stack, vswitch)));
  if (hasFailure(findings)) return findings;
  return [...findings, ...(await attempt(() => checkDeployedRules(context, stack, vswitches)))];
}

function checkApi({ settings }: Context, stack: ServersStack, { id, cidr }: VSwitch): Finding {
  const { api, nodes } = stack.servers.allowedCidrs;
  if (isCovered(cidr, api)) return ok("so does their API");

  const fix = `Add ${cidr} to consul:servers.allowedCidrs.api${formatServersPlace(settings)}.`;
  if (callsApiFromNodes(stack.settings) && isCovered(cidr, [...api, ...nodes])) {
    return warn(`nodes in ${id} (${cidr}) reach the servers' API only while the server stack has monitoring`, fix);
  }
  return fail(`nodes in ${id} (${cidr}) cannot reach the servers' API, which pods of this stack call`, fix);
}

/** Only a warning, because one pull request can change both stacks, and it is checked before either is updated. */
async function checkDeployedRules(
  { api, settings }: Context,
  stack: ServersStack,
  vswitches: readonly VSwitch[],
): Promise<Finding[]> {
  const [id] = await listSecurityGroupIds(api, stack.servers.vpcId, getServersGroupName(stack.settings.datacenter));
  const group = id === undefined ? undefined : await findSecurityGroup(api, id);
  if (group === undefined) return [];

  const needed: Traffic[] = [
    { port: ports.rpc, protocols: ["TCP"] },
    { port: ports.gossip, protocols: ["TCP", "UDP"] },
    ...(callsApiFromNodes(settings) ? [{ port: ports.https, protocols: ["TCP"] }] : []),
  ];
  const blocked = vswitches
    .map(({ cidr }) => cidr)
    .filter((cidr) =>
      needed.some((traffic) => evaluateIngress([group], [{ cidr, groupIds: [] }], traffic) === "denied"),
    );
  if (blocked.length === 0) return [];

  const message = `${group.id} does not admit ${blocked.join(", ")} yet, although the server stack's settings do`;
  return [warn(message, `Run \`${formatServersUpdate(settings)}\` first.`)];
}
