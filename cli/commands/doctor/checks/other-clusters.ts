// All agents of a datacenter gossip with each other, whichever Kubernetes cluster they are in.

import { AckClusterDetail, findCluster } from "../../../../lib/alicloud/ack-queries";
import { cidrsOverlap } from "../../../../lib/util/ip";
import { getNameOfStack } from "../../../../lib/util/stack-reference";
import { projectDir } from "../../../project/paths";
import { listStackNames, parseConfigValue, readStackFile } from "../../../project/stack-file";
import { fail, Finding, ok, unknown } from "../../../report/finding";
import { CloudCheck, Context } from "../context";
import { attempt, attemptEach, BlockedError, tolerateUnknown } from "../findings";
import { formatServersPlace, readEcsServers } from "../servers-stack";
import { readStackConfig } from "../stack-config";
import type { PlannedStack } from "../target";
import { getCluster, hasAckAgents } from "./cluster";
import { checkIngress, gossip, gossipTraffic, listGroups } from "./security-group";
import { listNodeSources, listPools } from "./traffic-sources";

/** Another stack of this project whose agents join the same servers. */
interface OtherAgents {
  readonly stack: string;
  readonly ackClusterId: string | undefined;
  /** Set only for an agent stack. */
  readonly nodeSecurityGroupId: string | undefined;
}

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

async function readOtherAgents(
  { settings: { serversStack = "" }, directory = projectDir }: Context,
  stack: string,
): Promise<OtherAgents | undefined> {
  const isServersStack = stack === getNameOfStack(serversStack);
  const sharesServers = (config: Config): boolean =>
    isServersStack || config["consul:serversStack"]?.toLowerCase() === serversStack.toLowerCase();

  const reference = serversStack.replace(/[^/]*$/, () => stack);
  const config = await readConfig(reference, directory, sharesServers).catch((error: unknown) => {
    throw new BlockedError(
      `cannot tell whether the stack ${stack} has agents: ${(error as Error).message}`,
      manualCheck,
    );
  });
  if (!sharesServers(config) || !("consul:agents" in config)) return undefined;

  const readBlock = (key: string) => parseConfigValue(config, key) as Partial<Record<string, string>> | undefined;
  return {
    stack,
    ackClusterId: readBlock("consul:cluster")?.ackClusterId,
    nodeSecurityGroupId: isServersStack ? undefined : readBlock("consul:agents")?.nodeSecurityGroupId,
  };
}

/** Opens the stack's ESC environment, unless its file shows that it has other servers. */
async function readConfig(
  reference: string,
  directory: string,
  sharesServers: (config: Config) => boolean,
): Promise<Config> {
  const { config, unresolved } = readStackFile(getNameOfStack(reference), directory);
  const hasOtherServers = ("consul:servers" in config || "consul:serversStack" in config) && !sharesServers(config);
  if (hasOtherServers || !unresolved.includes("environment")) return config;

  const opened = await readStackConfig(reference, directory);
  if (opened.unresolved.length > 0) throw new Error("its ESC environment cannot be opened");
  return opened.values;
}

async function getOtherCluster({ api }: Context, { stack, ackClusterId }: OtherAgents): Promise<AckClusterDetail> {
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

/** ECS stores identical rules only once. Those of the server stack have another priority. */
async function checkSharedRules(context: Context, { stack, nodeSecurityGroupId: id }: OtherAgents): Promise<Finding[]> {
  const { settings } = context;
  if (id === undefined || settings.agents?.platform !== "kubernetes") return [];
  if (id !== settings.agents.nodeSecurityGroupId) return [];
  if ((await readEcsServers(context))?.servers.nodeSecurityGroupId === id) return [];

  return [
    fail(
      `the stack ${stack} adds the same rules to ${id}, so the removal of either stack would close it to the servers`,
      `Set consul:servers.nodeSecurityGroupId to ${id}${formatServersPlace(settings)}. Or give each cluster its own group.`,
    ),
  ];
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
