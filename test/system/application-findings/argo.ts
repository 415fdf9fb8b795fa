// Argo Rollouts without its controller: the API, and the ReplicaSet that the controller creates for each revision.
import { buildCrd } from "../../support/system/kube-objects";
import type { Testbed, Workload } from "./testbed";

const group = "argoproj.io";
const version = "v1alpha1";
const apiServicePath = `/apis/apiregistration.k8s.io/v1/apiservices/${version}.${group}`;

export async function installRolloutApi({ kube }: Testbed): Promise<void> {
  await kube.apply([buildCrd(group, version, "Rollout")]);
}

/** Routes the API to a Service that does not exist. The API server recreates the original route. */
export async function withoutRolloutApi({ api }: Testbed, work: () => Promise<unknown>): Promise<void> {
  await api("PATCH", apiServicePath, {
    metadata: { labels: { "kube-aggregator.kubernetes.io/automanaged": null } },
    spec: { service: { namespace: "shop", name: "missing" } },
  });
  await work().finally(() => api("DELETE", apiServicePath));
}

export function buildRevision(hash: string, labels: Record<string, string>): Workload {
  return { kind: "ReplicaSet", name: `orders-${hash}`, labels: { ...labels, "rollouts-pod-template-hash": hash } };
}
