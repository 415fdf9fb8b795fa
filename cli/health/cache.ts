import { AgentDaemonSet } from "../../lib/agent-rollout/daemon-set";
import { connectToApi, hasStatus } from "../../lib/kubernetes/api";
import { buildLabels } from "../../lib/kubernetes/labels";
import { cacheName } from "../../lib/node-cache/config";
import { isCacheEnabled } from "../../settings/node-cache";
import type { Deployment } from "../deployment/deployment";
import { formatAgentList } from "./agents";

export interface CacheHealth {
  readonly problems: readonly string[];
  /** What could not be checked. It is not a problem, because `status` must work without a route to Kubernetes. */
  readonly omissions: readonly string[];
}

/** Consul does not know the node-local cache, so this queries Kubernetes. Never rejects. */
export async function queryCache(deployment: Pick<Deployment, "settings" | "kubernetes">): Promise<CacheHealth> {
  if (!isCacheEnabled(deployment.settings)) return { problems: [], omissions: [] };

  try {
    const cluster = await deployment.kubernetes();
    const ref = { namespace: cluster.namespace, name: cacheName, labels: buildLabels("cache") };
    return { problems: await findProblems(new AgentDaemonSet(await connectToApi(cluster), ref)), omissions: [] };
  } catch (error) {
    if (hasStatus(error, 404)) {
      return { problems: [`the DaemonSet ${cacheName} does not exist; run \`pulumi up --refresh\``], omissions: [] };
    }
    return { problems: [], omissions: [`cannot check the node-local cache: ${(error as Error).message}`] };
  }
}

/** Leaves out NotReady nodes, which run no applications. */
async function findProblems(daemonSet: AgentDaemonSet): Promise<string[]> {
  const { agents, missingPods } = await daemonSet.readServingPods();
  const unready = agents.filter(({ nodeReady, pod }) => nodeReady && pod?.phase !== "ready").map(({ node }) => node);
  const kubectl = `kubectl -n ${daemonSet.ref.namespace}`;
  const problems: string[] = [];

  if (unready.length > 0) {
    const listPods = `${kubectl} get pods -l app.kubernetes.io/component=cache -o wide`;
    problems.push(`nodes have no ready cache: ${formatAgentList(unready)}; check \`${listPods}\``);
  }
  if (missingPods > 0) {
    problems.push(
      `the cache has no pod on ${missingPods} of the nodes; check \`${kubectl} describe daemonset ${cacheName}\``,
    );
  }
  return problems;
}
