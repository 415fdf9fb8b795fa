// Argo Rollouts without its controller: the API, and the ReplicaSet that the controller creates for each revision.
import type { Testbed, Workload } from "./testbed";

const group = "argoproj.io";
const version = "v1alpha1";
const apiServicePath = `/apis/apiregistration.k8s.io/v1/apiservices/${version}.${group}`;

export async function installRolloutApi({ kube }: Testbed): Promise<void> {
  const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
  const spec = {
    group,
    scope: "Namespaced",
    names: { kind: "Rollout", plural: "rollouts" },
    versions: [{ name: version, served: true, storage: true, schema }],
  };
  const metadata = { name: `rollouts.${group}` };
  await kube.apply([{ apiVersion: "apiextensions.k8s.io/v1", kind: "CustomResourceDefinition", metadata, spec }]);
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
