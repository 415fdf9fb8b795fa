import { getKubeconfig } from "../../lib/alicloud/ack-queries";
import { createCloudApi } from "../../lib/alicloud/api";
import type { CloudConfig } from "../../lib/alicloud/config";
import { findAckContext, KubectlOptions } from "../../lib/kubernetes/kubectl";

/** The settings of `consul:cluster` that say how to reach the cluster. */
type ClusterLocation = KubectlOptions & {
  readonly ackClusterId?: string | undefined;
  readonly privateEndpoint?: boolean | undefined;
};

/**
 * Decides how a command reaches a stack's Kubernetes cluster. For an ACK cluster, a context in the user's kubeconfig
 * comes first, because it may use a private endpoint. Without one, ACK supplies the kubeconfig, as for `pulumi up`.
 * @param context the value of `--context`
 */
export async function resolveClusterAccess(
  { cluster, cloud }: { readonly cluster: ClusterLocation; readonly cloud: CloudConfig },
  context?: string,
): Promise<KubectlOptions> {
  const { namespace, kubeconfig, ackClusterId, privateEndpoint } = cluster;
  if (ackClusterId === undefined || context !== undefined) {
    return { namespace, kubeconfig, context: context ?? cluster.context };
  }

  const localContext = await findAckContext(ackClusterId);
  if (localContext !== undefined) return { namespace, context: localContext };

  try {
    return { namespace, kubeconfig: await getKubeconfig(createCloudApi(cloud), ackClusterId, { privateEndpoint }) };
  } catch (cause) {
    throw new Error(
      `cannot get the kubeconfig of ACK cluster ${ackClusterId}: ${(cause as Error).message}. ` +
        "To use your own kubeconfig instead, select a context with --context",
      { cause },
    );
  }
}
