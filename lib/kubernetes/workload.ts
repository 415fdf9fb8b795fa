import type { ObjectMeta } from "./pod";

/** What a user deploys to get a pod. */
export interface Workload {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
}

type PodMetadata = Partial<Pick<ObjectMeta, "namespace" | "name" | "labels" | "ownerReferences">>;

/** These name their ReplicaSets NAME-HASH, so finding them needs no permission to read those. */
const replicaSetOwners = [
  { apiVersion: "argoproj.io/v1alpha1", kind: "Rollout", hashLabel: "rollouts-pod-template-hash" },
  { apiVersion: "apps/v1", kind: "Deployment", hashLabel: "pod-template-hash" },
];

/** A pod without a controller is its own workload. */
export function getWorkload(pod: PodMetadata = {}): Workload {
  const owner = pod.ownerReferences?.find(({ controller }) => controller);
  if (owner === undefined) return { apiVersion: "v1", kind: "Pod", name: pod.name ?? "" };
  if (owner.kind !== "ReplicaSet") return owner;

  for (const { apiVersion, kind, hashLabel } of replicaSetOwners) {
    const suffix = `-${pod.labels?.[hashLabel] ?? ""}`;
    if (owner.name.endsWith(suffix)) return { apiVersion, kind, name: owner.name.slice(0, -suffix.length) };
  }
  return owner;
}

/** Such as `statefulset.apps.kruise.io`. The kind alone is ambiguous. */
export function getQualifiedKind({ apiVersion, kind }: Workload): string {
  return [kind.toLowerCase(), ...apiVersion.split("/").slice(0, -1)].join(".");
}

/** A name that kubectl accepts, such as `deployments/orders` or `rollout.argoproj.io/orders`. */
export function formatWorkload(workload: Workload): string {
  const isBuiltIn = ["v1", "apps/v1", "batch/v1"].includes(workload.apiVersion);
  return `${isBuiltIn ? `${workload.kind.toLowerCase()}s` : getQualifiedKind(workload)}/${workload.name}`;
}

/** The same for the pods of one workload, across its revisions. */
export function getWorkloadKey({ metadata }: { readonly metadata?: PodMetadata }): string {
  return `${metadata?.namespace} ${formatWorkload(getWorkload(metadata))}`;
}
