// All agents of a datacenter gossip with each other, whichever Kubernetes cluster they are in.

import { AckClusterDetail, findCluster } from "../../../../lib/alicloud/ack-queries";
import { cidrsOverlap } from "../../../../lib/util/ip";
import { projectDir } from "../../../project/paths";
import {
  DeclaredAgents,
  declaresServers,
  describeSharedRules,
  getDeclaredAgents,
  hidesSettings,
  sharesServers,
} from "../../../project/related-stacks";
import { listStackNames, readStackFile } from "../../../project/stack-file";
import { fail, Finding, ok, unknown } from "../../../report/finding";
import { CloudCheck, Context } from "../context";
import { attempt, attemptEach, BlockedError, tolerateUnknown } from "../findings";
import { formatServersPlace, readEcsServers } from "../servers-stack";
import { readStackConfig } from "../stack-config";
import type { PlannedStack } from "../target";
import { getCluster, hasAckAgents } from "./cluster";
import { checkIngress, gossip, gossipTraffic, listGroups } from "./security-group";
import { listNodeSources, listPools } from "./traffic-sources";

export const otherClustersCheck: CloudCheck = {
  id: "other-clusters",
  blocks: ["serversStack"],
  applies: (settings) => settings.serversStack !== undefined && hasAckAgents(settings),
  run: checkOtherClusters,
};

const manualCheck = `Check that the nodes admit ${gossip} from each other, and pass --skip ${otherClustersCheck.id}.`;

/** For an agent stack to which `otherClustersCheck` does not apply. Needs no credentials. */
export async function reportUnseenGossip(target: PlannedStack): Promise<Finding[]> {
  const { settings } = target;
  if (settings?.serversStack === undefined || settings.agents?.platform !== "kubernetes") return [];
  if (hasAckAgents(settings)) return [];

  // Other servers need not be in Alibaba Cloud.
  const mayBeOnEcs = await readEcsServers(target).then(Boolean, () => true);
  const message = "cannot check gossip with the servers and with other clusters without consul:cluster.ackClusterId";
  const fix = `Run \`verify\` after \`pulumi up\`, and pass --skip ${otherClustersCheck.id}.`;
  return mayBeOnEcs ? [unknown(message, fix)] : [];
}

async function checkOtherClusters(context: Context): Promise<Finding[]> {
  const own = await getCluster(context);
  const clusters = [own];

  const findings = await attemptEach(listStackNames(context.directory), async (stack) => {
    const other = await readOtherAgents(context, stack);
    if (other === undefined || other.ackClusterId === own.id) return [];

    const cluster = await getOtherCluster(context, other);
    clusters.push(cluster);
    return [
      ...(await checkGossip(context, cluster, own)),
      ...(await checkGossip(context, own, cluster)),
      ...(await attempt(() => checkSharedRules(context, other))),
      ok(`the nodes can gossip with those of ${cluster.name}`),
    ];
  });

  if (findings.length === 0) findings.push(ok("no other stack file of this project has agents of these servers"));
  return [...findings, ...(await attempt(() => checkUnknownNodes(context, clusters)))];
}

type Config = Readonly<Record<string, string>>;

/** Undefined unless the stack has agents of the same servers. */
async function readOtherAgents(
  { settings: { serversStack = "" }, directory = projectDir }: Context,
  stack: string,
): Promise<DeclaredAgents | undefined> {
  const config = await readConfig(stack, serversStack, directory).catch((error: unknown) => {
    throw new BlockedError(
      `cannot tell whether the stack ${stack} has agents: ${(error as Error).message}`,
      manualCheck,
    );
  });
  return sharesServers(stack, config, serversStack, directory) ? getDeclaredAgents(stack, config) : undefined;
}

/** Runs Pulumi only if the stack file leaves open what matters. */
async function readConfig(stack: string, serversStack: string, directory: string): Promise<Config> {
  const file = readStackFile(stack, directory);
  const hasOtherServers = declaresServers(file.config) && !sharesServers(stack, file.config, serversStack, directory);
  if (hasOtherServers || !hidesSettings(file, ["consul:serversStack", "consul:agents"])) return file.config;

  const opened = await readStackConfig(
    serversStack.replace(/[^/]*$/, () => stack),
    directory,
  );
  if (opened.unresolved.length > 0) throw new Error("its ESC environment or its secrets cannot be opened");
  return opened.values;
}

async function getOtherCluster({ api }: Context, { stack, ackClusterId }: DeclaredAgents): Promise<AckClusterDetail> {
  const problem = `cannot check gossip with the nodes of the stack ${stack}`;
  if (ackClusterId === undefined) throw new BlockedError(`${problem}: it has no cluster.ackClusterId`, manualCheck);

  const cluster = await findCluster(api, ackClusterId);
  if (cluster?.region === api.region) return cluster;
  throw new BlockedError(
    `${problem}: its cluster ${ackClusterId} does not exist in ${api.region}`,
    `If that cluster is gone, remove the stack and its file. ${manualCheck}`,
  );
}

async function checkGossip(context: Context, from: AckClusterDetail, to: AckClusterDetail): Promise<Finding[]> {
  const sources = await listNodeSources(context, await listPools(context, from));

  return attemptEach(await listPools(context, to), async (pool) => {
    const description = `${gossip} from the nodes of ${from.name} to ${pool.label} of ${to.name}`;
    return checkIngress(await listGroups(context, pool), sources, gossipTraffic, description, fail);
  });
}

async function checkSharedRules(context: Context, other: DeclaredAgents): Promise<Finding[]> {
  const { settings } = context;
  const id = settings.agents?.platform === "kubernetes" ? settings.agents.nodeSecurityGroupId : undefined;
  const getServersGroupId = async () => (await readEcsServers(context))?.servers.nodeSecurityGroupId;

  const problem = await describeSharedRules(id, [other], getServersGroupId);
  const fix = `Set consul:servers.nodeSecurityGroupId to ${id}${formatServersPlace(settings)}. Or give each cluster its own group.`;
  return problem === undefined ? [] : [fail(problem, fix)];
}

/** Advisory, because these can be networks without agents. */
async function checkUnknownNodes(context: Context, clusters: readonly AckClusterDetail[]): Promise<Finding[]> {
  const stack = await readEcsServers(context, "servers.allowedCidrs.nodes");
  const pools = await Promise.all(clusters.map((cluster) => listPools(context, cluster)));
  const known = await listNodeSources(context, pools.flat());

  const admitted = stack?.servers.allowedCidrs.nodes ?? [];
  const others = admitted.filter((block) => !known.some(({ cidr }) => cidrsOverlap(block, cidr)));
  if (others.length === 0) return [];

  const message = `the servers also admit ${others.join(", ")}, where doctor finds no node pool of this project's stacks`;
  const fix = `If agents run there, check that they and these nodes admit ${gossip} from each other. Otherwise remove them from allowedCidrs.`;
  return [tolerateUnknown(unknown(message, fix))];
}
