// Finds pods that lack the label because their chart has put it elsewhere.

import type { V1Pod } from "@kubernetes/client-node";
import { appLabel } from "../../lib/apps/injection";
import { hasStatus, KubernetesApi } from "../../lib/kubernetes/api";
import { ObjectCache } from "../../lib/kubernetes/object-cache";
import { hasPodEnded, ObjectMeta } from "../../lib/kubernetes/pod";
import { formatWorkload, getWorkload } from "../../lib/kubernetes/workload";
import { groupBy, mapConcurrently } from "../../lib/util/collections";
import type { AppFault, Registrations } from "./catalog";
import { getLabel, isConnected } from "./labelled-pods";
import { describeWorkloads, getOwner, isTerminating } from "./pods";

interface WorkloadObject {
  readonly metadata: ObjectMeta;
  readonly spec?: { readonly template?: Pick<V1Pod, "metadata"> };
}

const concurrentRequests = 8;

/** Lists only the labelled workloads of the kinds that have a pod without the label, in the applications' namespaces. */
export async function queryMisplacedLabels(
  api: KubernetesApi,
  { injected, pods }: Pick<Registrations, "injected" | "pods">,
): Promise<AppFault[]> {
  const namespaces = new Set(injected.map(({ namespace }) => namespace));
  const unlabelled = pods
    .filter((pod) => namespaces.has(pod.metadata?.namespace ?? "") && getLabel(pod) === undefined)
    .filter((pod) => !hasPodEnded(pod) && !isTerminating(pod));

  const collections = [...groupBy(unlabelled.filter(getOwner), getCollectionPath)];
  const errors: AppFault[] = [];

  const onWorkloads = await mapConcurrently(collections, concurrentRequests, async ([path, ownPods]) => {
    try {
      const workloads = await new ObjectCache<WorkloadObject>(api, path, appLabel).poll();
      return workloads.flatMap((workload) => findLabelOnWorkload(workload, ownPods));
    } catch (error) {
      if (!hasStatus(error, 403, 404)) throw error;
      // A kind of its own may have an irregular plural.
      if (error.status === 404) return [];

      errors.push({
        message: `cannot check the labels of every workload: ${error.message}`,
        fix: "Grant that permission",
      });
      return [];
    }
  });
  return [...onWorkloads.flat(), ...findAnnotations(unlabelled), ...errors.slice(0, 1)];
}

function getCollectionPath({ metadata }: V1Pod): string {
  const { apiVersion, kind } = getWorkload(metadata);
  return `/apis/${apiVersion}/namespaces/${metadata?.namespace}/${kind.toLowerCase()}s`;
}

function findLabelOnWorkload({ metadata, spec }: WorkloadObject, unlabelled: readonly V1Pod[]): AppFault[] {
  // Its rollout has yet to replace these pods.
  if (getLabel(spec?.template ?? {}) !== undefined) return [];

  const app = metadata.labels?.[appLabel] ?? "";
  const pods = unlabelled.filter((pod) => getWorkload(pod.metadata).name === metadata.name && !isConnected(pod, app));

  return describeWorkloads(pods, (name, pod) => ({
    message:
      `${name} is not connected: the label ${appLabel}=${app} is on ${formatWorkload(getWorkload(pod.metadata))}, ` +
      "and not on its pods",
    fix: "Add it to spec.template.metadata.labels",
  }));
}

function findAnnotations(unlabelled: readonly V1Pod[]): AppFault[] {
  const pods = unlabelled.filter((pod) => {
    const app = pod.metadata?.annotations?.[appLabel];
    return app !== undefined && !isConnected(pod, app);
  });

  return describeWorkloads(pods, (name) => ({
    message: `${name} is not connected: it has ${appLabel} as an annotation`,
    fix: "Make it a label of the pod template",
  }));
}
