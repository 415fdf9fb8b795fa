import { Namespace } from "@pulumi/kubernetes/core/v1/namespace";
import * as pulumi from "@pulumi/pulumi";
import { connectToApi, hasStatus, KubernetesApi } from "../../lib/kubernetes/api";
import { findActiveContext } from "../../lib/kubernetes/kubeconfig";
import { Pending, poll } from "../../lib/util/poll";
import { createLog, isUpdating } from "../lifecycle";
import { resolveIfKnown } from "../pulumi/resolve-output";
import { listDescendants } from "../pulumi/sdk";
import type { ClusterAccess } from "../kubernetes/cluster/cluster";
import { waitForFingerprint } from "./cluster";

export type NamespaceStatus = "active" | "missing" | "terminating";

/** How long a Helm chart, or a program that calls the plugin, has to create a namespace. */
const gracePeriodMs = 15_000;

/**
 * Only warns if it cannot tell.
 * @param awaited an update waits for these while the same program may be creating them
 */
export async function findUnusableNamespaces(
  cluster: ClusterAccess,
  namespaces: readonly string[],
  awaited: readonly string[],
): Promise<ReadonlyMap<string, NamespaceStatus>> {
  const log = createLog();
  const readDeclared = watchDeclaredNamespaces(`${cluster.scope.name}-namespace`);
  const unusable = new Map<string, NamespaceStatus>();

  async function probe(api: KubernetesApi, graceEnd: number): Promise<Pending | undefined> {
    const { created, isCreating } = readDeclared();
    const statuses = await Promise.all(namespaces.map(async (name) => [name, await queryStatus(api, name)] as const));
    for (const [name, status] of statuses) {
      if (status === "active" || (status === "missing" && created.has(name))) unusable.delete(name);
      else unusable.set(name, status);
    }

    const missing = awaited.filter((name) => unusable.get(name) === "missing");
    const mayAppear = missing.length > 0 && (isCreating || performance.now() < graceEnd);
    return mayAppear ? new Pending(`waiting for these namespaces: ${missing.join(", ")}`) : undefined;
  }

  try {
    if ((await waitForFingerprint(cluster)) === undefined) throw new Error("the kubeconfig is not known yet");
    const options = await cluster.getKubectlOptions();
    // The provider reports an invalid kubeconfig.
    if (findActiveContext(options) === undefined) return unusable;

    const api = await connectToApi(options);
    const graceEnd = performance.now() + gracePeriodMs;
    await poll(() => probe(api, graceEnd), {
      timeoutMs: isUpdating() ? cluster.settings.gate.waitMinutes * 60_000 : 0,
      intervalMs: 1000,
      onWait: log.progress,
      onTimeout: () => undefined,
    });
  } catch (error) {
    log.warn(`cannot check that these namespaces exist: ${namespaces.join(", ")}: ${(error as Error).message}`);
  }
  return unusable;
}

/** @param ownResource the cluster's own Namespace, which waits for this check */
function watchDeclaredNamespaces(ownResource: string): () => { created: ReadonlySet<unknown>; isCreating: boolean } {
  const watched = new Set<pulumi.Resource>();
  const names = new Map<pulumi.Resource, string | undefined>();

  return () => {
    for (const resource of listDescendants().filter((declared) => Namespace.isInstance(declared))) {
      if (watched.has(resource) || pulumi.resourceName(resource) === ownResource) continue;

      watched.add(resource);
      void resolveIfKnown(resource.metadata.name)
        .catch(() => undefined)
        .then((name) => names.set(resource, name));
    }
    return { created: new Set(names.values()), isCreating: names.size < watched.size };
  };
}

async function queryStatus(api: KubernetesApi, namespace: string): Promise<NamespaceStatus> {
  try {
    const { body } = await api("GET", `/api/v1/namespaces/${namespace}`);
    const { metadata } = JSON.parse(body) as { metadata: { deletionTimestamp?: string } };
    return metadata.deletionTimestamp === undefined ? "active" : "terminating";
  } catch (error) {
    if (hasStatus(error, 404)) return "missing";
    // A user who may write to a namespace need not be allowed to read the Namespace object.
    if (hasStatus(error, 403)) return "active";
    throw error;
  }
}
