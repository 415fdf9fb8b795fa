import type { PodObject } from "./pod-object";

/** These name their ReplicaSets NAME-HASH, so finding them needs no permission to read those. */
const hashLabels = { Rollout: "rollouts-pod-template-hash", Deployment: "pod-template-hash" };

/** Identifies the pod's workload across its revisions. Undefined unless Kubernetes treats its pods as interchangeable. */
export function getStatelessWorkload({ metadata }: PodObject): string | undefined {
  const { namespace, labels = {}, ownerReferences = [] } = metadata;
  const owner = ownerReferences.find(({ controller }) => controller);
  if (owner?.kind === "CloneSet") return `${namespace}/CloneSet/${owner.name}`;
  if (owner?.kind !== "ReplicaSet") return undefined;

  for (const [kind, label] of Object.entries(hashLabels)) {
    const suffix = `-${labels[label] ?? ""}`;
    if (owner.name.endsWith(suffix)) return `${namespace}/${kind}/${owner.name.slice(0, -suffix.length)}`;
  }
  return `${namespace}/ReplicaSet/${owner.name}`;
}
