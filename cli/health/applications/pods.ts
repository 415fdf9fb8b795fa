import type { V1Container, V1Pod } from "@kubernetes/client-node";
import { buildLabels } from "../../../lib/kubernetes/labels";
import { formatWorkload, getWorkload, getWorkloadKey } from "../../../lib/kubernetes/workload";

export function hasComponent({ metadata }: V1Pod, component: string): boolean {
  return Object.entries(buildLabels(component)).every(([key, value]) => metadata?.labels?.[key] === value);
}

export function indexByAddress(pods: readonly V1Pod[]): Map<string, V1Pod> {
  return new Map(pods.flatMap((pod) => listAddresses(pod).map((address) => [address, pod])));
}

/** The stack's agent pods, by their node's address. */
export function indexAgents(cluster: { consulNamespace: string; pods: readonly V1Pod[] }): Map<string, V1Pod> {
  const ownPods = cluster.pods.filter(({ metadata }) => metadata?.namespace === cluster.consulNamespace);
  return indexByAddress(ownPods.filter((pod) => hasComponent(pod, "agent")));
}

export const listAddresses = ({ status }: V1Pod): string[] => status?.podIPs?.map(({ ip }) => ip) ?? [];

export const getOwner = ({ metadata }: V1Pod) => metadata?.ownerReferences?.find(({ controller }) => controller);

export const formatPod = ({ metadata }: V1Pod): string => `${metadata?.namespace}/${metadata?.name}`;

export const isTerminating = ({ metadata }: V1Pod): boolean => metadata?.deletionTimestamp !== undefined;

export const listContainers = ({ spec }: V1Pod): V1Container[] => [
  ...(spec?.initContainers ?? []),
  ...(spec?.containers ?? []),
];

/** The names of the Secrets in its variables and volumes. */
export function listPodSecrets(pod: V1Pod): string[] {
  const containers = listContainers(pod);
  const volumes = pod.spec?.volumes ?? [];
  return [
    ...containers.flatMap(({ env = [] }) => env.map(({ valueFrom }) => valueFrom?.secretKeyRef?.name)),
    ...containers.flatMap(({ envFrom = [] }) => envFrom.map(({ secretRef }) => secretRef?.name)),
    ...volumes.map(({ secret }) => secret?.secretName),
    ...volumes.flatMap(({ projected }) => projected?.sources?.map(({ secret }) => secret?.name)),
  ].filter((name) => name !== undefined);
}

/** Returns a message for each workload, in which one pod stands for all. */
export function describeWorkloads<T>(pods: readonly V1Pod[], describe: (name: string, pod: V1Pod) => T): T[] {
  return [...Map.groupBy(new Set(pods), getWorkloadKey).values()].flatMap(([first, ...others]) => {
    if (first === undefined) return [];

    const count = others.length > 0 ? ` (and ${others.length} more of its workload)` : "";
    return [describe(`the pod ${formatPod(first)}${count}`, first)];
  });
}

/** How to get new pods, as the start of a sentence. */
export function formatRecreateHint({ metadata }: V1Pod): string {
  const workload = getWorkload(metadata);
  if (workload.kind === "Pod") return "Recreate it";
  if (workload.kind === "Job") return `Recreate ${formatWorkload(workload)}`;
  if (workload.kind !== "Deployment") return `Delete the pods of ${formatWorkload(workload)} one at a time`;
  return `Run \`kubectl -n ${metadata?.namespace} rollout restart ${formatWorkload(workload)}\``;
}
