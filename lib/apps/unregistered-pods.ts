// Finds the pods whose readiness gate would never open, before they have one.
import { canOwn, Endpoint } from "../controller/runtime/match";
import { matchesService } from "../consul/service-patterns";
import { NamespaceConfig } from "../controller/runtime/config";
import { summarizePod } from "../controller/runtime/pod";
import type { PodObject } from "../controller/runtime/pod-object";
import { getStatelessWorkload } from "../controller/runtime/workload";
import { formatLabelSelector, KubernetesApi } from "../kubernetes/api";
import { buildLabels } from "../kubernetes/labels";
import { isPodReady, Pod } from "../kubernetes/pod";
import { listPods, queryAgentPod } from "../kubernetes/pod-api";
import { getWorkloadKey } from "../kubernetes/workload";
import { mapConcurrently } from "../util/collections";
import { createStickyFailover, selectLastError, toError } from "../util/failover";

/** The response of `/v1/catalog/node-services`. */
interface NodeServices {
  readonly Node?: { readonly Address: string } | null;
  readonly Services?: readonly { readonly Service: string; readonly Address: string; readonly Port: number }[] | null;
}

const maxAgentsToQuery = 3;
const concurrentRequests = 8;

/**
 * Returns the pods that lack an instance for which the controller would open the gate. One whose replica has it is taken
 * to be starting, unless it is ready and has a role of its own, as in a StatefulSet.
 * @throws if no agent can be queried
 */
export async function listUnregisteredPods(
  api: KubernetesApi,
  consulNamespace: string,
  followed: readonly NamespaceConfig[],
  pods: readonly Pod[],
): Promise<Pod[]> {
  const nodes = [...new Set(pods.flatMap(({ spec }) => spec.nodeName ?? []))];
  const instancesByNode = await readInstances(api, consulNamespace, nodes);

  function isRegistered(pod: Pod): boolean {
    const config = followed.find(({ name }) => name === pod.metadata.namespace);
    if (config === undefined) return false;

    const summary = summarizePod(pod as PodObject, config);
    const own = (instancesByNode.get(summary.nodeName) ?? []).filter((instance) => canOwn(summary, instance));
    const tokens = summary.containers.flatMap((container) => container.tokens).filter(({ length }) => length > 0);
    return own.length > 0 && tokens.every((patterns) => own.some(({ service }) => matchesService(patterns, service)));
  }

  return [...Map.groupBy(pods, getWorkloadKey).values()].flatMap((replicas) => {
    const unregistered = replicas.filter((pod) => !isRegistered(pod));
    if (unregistered.length === replicas.length) return unregistered;

    return unregistered.filter((pod) => isPodReady(pod) && getStatelessWorkload(pod as PodObject) === undefined);
  });
}

async function readInstances(
  api: KubernetesApi,
  consulNamespace: string,
  nodes: readonly string[],
): Promise<Map<string, Endpoint[]>> {
  if (nodes.length === 0) return new Map();

  const selector = formatLabelSelector(buildLabels("agent"));
  const agents = await listPods(api, consulNamespace, selector);
  const failOver = createStickyFailover<Pod, string>(({ metadata }) => metadata.name, maxAgentsToQuery);

  const responses = await mapConcurrently(nodes, concurrentRequests, async (node) => {
    const path = `catalog/node-services/${encodeURIComponent(node)}?stale`;
    const query = ({ metadata }: Pod) => queryAgentPod(api, metadata, path).then(({ body }) => body, toError);
    const body = await failOver(agents.filter(isPodReady), query, selectLastError("no agent is ready"));
    return { node, ...(JSON.parse(body) as NodeServices | null) };
  });
  // ACLs filter the response instead of denying the request.
  if (responses.every(({ Node }) => !Node)) throw new Error("Consul's anonymous token finds none of their nodes");

  return new Map(responses.map(({ node, ...response }) => [node, listEndpoints(response)]));
}

function listEndpoints({ Node, Services }: NodeServices): Endpoint[] {
  return (Services ?? []).map(({ Service, Address, Port }) => ({
    service: Service,
    address: Address || (Node?.Address ?? ""),
    port: Port,
  }));
}
