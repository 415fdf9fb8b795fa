import { formatNames } from "../../lib/consul/migration/legacy-nodes";
import { ObjectCache } from "../../lib/kubernetes/object-cache";
import { hasPodEnded, Pod } from "../../lib/kubernetes/pod";
import { createLog, isUpdating } from "../lifecycle";
import type { ClusterAccess } from "./cluster";
import { connectForPreflight } from "./cluster-guard";

/** The removal of something that pods may need. */
interface Removal {
  /** Such as "this update would remove the controller". */
  readonly change: string;
  readonly namespaces: readonly string[];
  readonly labelSelector?: string;
  readonly overrideHint: string;
}

/**
 * For a preflight. Leaves out pods that have ended or are terminating.
 * @throws in an update, if the pods cannot be listed. A preview only warns.
 */
export async function listAffectedPods(cluster: ClusterAccess, removal: Removal): Promise<Pod[]> {
  const { change, namespaces, labelSelector, overrideHint } = removal;
  try {
    const api = await connectForPreflight(cluster);
    const pods: Pod[] = [];
    for (const namespace of namespaces) {
      pods.push(...(await new ObjectCache<Pod>(api, `/api/v1/namespaces/${namespace}/pods`, labelSelector).poll()));
    }
    return pods.filter((pod) => !hasPodEnded(pod) && pod.metadata.deletionTimestamp === undefined);
  } catch (error) {
    const message = `${change}, and cannot check whether pods there need it: ${(error as Error).message}`;
    if (isUpdating()) throw new Error(`${message}. Fix this and run \`pulumi up\` again. ${overrideHint}`);

    createLog().warn(`${message}. The update checks again`);
    return [];
  }
}

export function formatPods(pods: readonly Pod[]): string {
  return formatNames(pods.map(({ metadata }) => `${metadata.namespace}/${metadata.name}`));
}
