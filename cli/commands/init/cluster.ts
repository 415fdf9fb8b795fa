import { AckCluster, AckClusterDetail, findCluster, listClusters } from "../../../lib/alicloud/ack-queries";
import { CloudApi } from "../../../lib/alicloud/api";
import { escapeControlCharacters } from "../../../lib/util/escape";
import { formatDocsPath } from "../../../lib/util/hints";
import { UsageError } from "../../framework/command";
import { formatTable, showProgress } from "../../framework/output";
import { ask } from "./prompt";

const clusterIdPattern = /^c[0-9a-f]{32}$/;

/** These run pods without nodes, and so have no host for an agent. */
const serverlessProfiles = ["Serverless", "Acs"];

/**
 * Finds the cluster that the user names, or asks for one.
 * @throws UsageError if there is no such cluster, or if it cannot run agents
 */
export async function selectCluster(
  api: CloudApi,
  requested: string | undefined,
  interactive: boolean,
): Promise<AckClusterDetail> {
  // An ID needs no permission to list clusters.
  const isId = requested !== undefined && clusterIdPattern.test(requested);
  const id = isId ? requested : await chooseFromList(api, requested, interactive);

  const cluster = await findCluster(api, id);
  if (cluster === undefined) throw new UsageError(`there is no ACK cluster ${id} in ${api.region}`);
  if (cluster.region !== api.region) {
    throw new UsageError(`the cluster ${id} is not in ${api.region}. Pass --region ${cluster.region}`);
  }
  if (serverlessProfiles.includes(cluster.profile)) {
    throw new UsageError(`the cluster ${id} is serverless. Agents are a DaemonSet, which needs ECS nodes`);
  }
  if (cluster.privateEndpoint === undefined && cluster.publicEndpoint === undefined) {
    throw new UsageError(`the cluster ${id} has no API server yet (state: ${cluster.state}). Wait until it is running`);
  }
  return cluster;
}

async function chooseFromList(api: CloudApi, requested: string | undefined, interactive: boolean): Promise<string> {
  const clusters = await listClusters(api);
  if (clusters.length === 0) {
    throw new UsageError(
      `there is no ACK cluster in ${api.region}. Check --region, or create one (${formatDocsPath("tutorials/first-deployment.md")})`,
    );
  }

  const table = formatClusters(clusters);
  if (requested !== undefined) return matchCluster(clusters, requested, `\n${table}`);
  if (!interactive) throw new UsageError(`--cluster is required. The clusters in ${api.region} are:\n${table}`);

  showProgress(`\n${table}\n`);
  const parse = (answer: string) => clusters[Number(answer) - 1]?.id ?? matchCluster(clusters, answer, "");
  return ask("ACK cluster (number, name or ID)", parse, clusters.length === 1 ? "1" : undefined);
}

function matchCluster(clusters: readonly AckCluster[], text: string, hint: string): string {
  const [match, ...others] = clusters.filter(({ id, name }) => text !== "" && (id === text || name === text));
  if (match === undefined) throw new UsageError(`no cluster has the name or ID ${JSON.stringify(text)}.${hint}`);
  if (others.length > 0) throw new UsageError(`several clusters are named ${JSON.stringify(text)}. Use an ID.${hint}`);
  return match.id;
}

function formatClusters(clusters: readonly AckCluster[]): string {
  const rows = clusters.map(({ id, state, name }, i) => [`  ${i + 1}`, id, state, name]);
  return formatTable(rows.map((row) => row.map((cell) => escapeControlCharacters(cell, "")))).join("\n");
}
