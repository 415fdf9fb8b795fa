import { getKubeconfig } from "../../lib/alicloud/ack-queries";
import { createCloudApi } from "../../lib/alicloud/api";
import type { CloudConfig } from "../../lib/alicloud/config";
import { connectToApi } from "../../lib/kubernetes/api";
import { AckContext, findAckContext, findActiveContext, listCaCertificates } from "../../lib/kubernetes/kubeconfig";
import type { KubectlOptions } from "../../lib/kubernetes/kubectl";
import { showProgress } from "../framework/output";

/** The settings of `consul:cluster` that say how to reach the cluster. */
type ClusterLocation = KubectlOptions & {
  readonly ackClusterId?: string | undefined;
  readonly privateEndpoint?: boolean | undefined;
};

/** A user whose own context works may have no route to the ACK API. */
const confirmationTimeoutMs = 5_000;

/**
 * Decides how a command reaches a stack's Kubernetes cluster. For an ACK cluster, a context in the user's kubeconfig
 * comes first, because it may use a private endpoint, but only if it is known to be that cluster and works. Otherwise
 * ACK supplies the kubeconfig, as for `pulumi up`.
 * @param context the value of `--context`
 */
export async function resolveClusterAccess(
  { cluster, cloud }: { readonly cluster: ClusterLocation; readonly cloud: CloudConfig },
  context?: string,
): Promise<KubectlOptions> {
  const { namespace, kubeconfig, ackClusterId, privateEndpoint } = cluster;
  if (ackClusterId === undefined) return { namespace, kubeconfig, context: context ?? cluster.context };

  const own = findOwnContext(ackClusterId);
  if (context !== undefined) {
    return { namespace, ...(own?.access.context === context ? own.access : { kubeconfig, context }) };
  }

  const fallback = own?.isAmbiguous === false ? own.access : undefined;
  const limits = fallback && { maxRetryMs: 0, signal: AbortSignal.timeout(confirmationTimeoutMs) };

  try {
    const issued = await getKubeconfig(createCloudApi(cloud, limits), ackClusterId, { privateEndpoint });
    const usesOwn = own !== undefined && isSameCluster(own, issued) && (await canListPods(own, namespace));
    return { namespace, ...(usesOwn ? own.access : { kubeconfig: issued }) };
  } catch (cause) {
    if (fallback) return { namespace, ...fallback };

    const fix = own
      ? `The context ${own.access.context} may be another cluster, because its cluster entry is shared. ` +
        "Set KUBECONFIG to a file that has only this cluster, as the ACK console provides it"
      : "To use your own kubeconfig instead, select a context with --context";
    throw new Error(`cannot get the kubeconfig of ACK cluster ${ackClusterId}: ${(cause as Error).message}. ${fix}`, {
      cause,
    });
  }
}

function findOwnContext(ackClusterId: string): AckContext | undefined {
  try {
    return findAckContext(ackClusterId);
  } catch {
    // ACK's kubeconfig works even if the user's own is invalid.
    return undefined;
  }
}

/** A kubeconfig that was downloaded once may have expired or been revoked. Says so if the context does not work. */
async function canListPods({ access }: AckContext, namespace: string): Promise<boolean> {
  try {
    const api = await connectToApi(access);
    await api("GET", `/api/v1/namespaces/${namespace}/pods?limit=1`);
    return true;
  } catch (error) {
    const { message } = error as Error;
    showProgress(`warning: your context ${access.context} does not work (${message}). Using the kubeconfig from ACK`);
    return false;
  }
}

/** Compares the CAs, because a cluster has several addresses. A context that goes through a tunnel may have no CA. */
function isSameCluster({ access, isAmbiguous }: AckContext, issuedKubeconfig: string): boolean {
  const own = listCaCertificates(findActiveContext(access));
  const issued = listCaCertificates(findActiveContext({ kubeconfig: issuedKubeconfig }));

  return own.length === 0 ? !isAmbiguous : own.some((certificate) => issued.includes(certificate));
}
