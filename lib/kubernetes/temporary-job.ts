// The pods that a command or an update starts for a moment. Each is a Job's, because Kubernetes ends and deletes a Job by
// itself if that process is killed.

import { podLayout } from "../pod/pod";
import { KubernetesApi } from "./api";

export interface TemporaryJobArgs {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  /** The stack's `consul:cluster`. An admission policy may require its labels and annotations. */
  readonly cluster: { readonly podLabels?: object; readonly podAnnotations?: object } | undefined;
  readonly lifetimeSeconds: number;
  /** How long the pod's status stays readable after it has ended. */
  readonly retentionSeconds: number;
  /** Additional fields of the pod's spec, and of its only container. */
  readonly pod: object;
  readonly container: object;
}

export const temporaryContainerName = "consul";

/** With `restrictedPod`, it meets the restricted Pod Security Standard, and a quota that requires limits. */
export const restrictedContainer = {
  resources: { requests: { cpu: "10m", memory: "16Mi" }, limits: { cpu: "500m", memory: "64Mi" } },
  securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: ["ALL"] } },
};

export const restrictedPod = {
  automountServiceAccountToken: false,
  enableServiceLinks: false,
  securityContext: {
    runAsNonRoot: true,
    runAsUser: podLayout.user,
    runAsGroup: podLayout.group,
    seccompProfile: { type: "RuntimeDefault" },
  },
};

export function buildTemporaryJob(args: TemporaryJobArgs): object {
  const { name, labels, cluster } = args;
  const container = {
    name: temporaryContainerName,
    ...restrictedContainer,
    ...args.container,
  };

  const podSpec = {
    restartPolicy: "Never",
    terminationGracePeriodSeconds: 1,
    ...restrictedPod,
    containers: [container],
    ...args.pod,
  };
  const podMetadata = { labels: { ...cluster?.podLabels, ...labels }, annotations: cluster?.podAnnotations };

  return {
    apiVersion: "batch/v1",
    kind: "Job",
    metadata: { name, labels },
    spec: {
      backoffLimit: 0,
      activeDeadlineSeconds: args.lifetimeSeconds,
      ttlSecondsAfterFinished: args.retentionSeconds,
      template: { metadata: podMetadata, spec: podSpec },
    },
  };
}

/**
 * Returns the warning events of a Job or a pod, oldest first, or none if they cannot be read. Only events say why a pod
 * was not created or has no network.
 */
export async function listWarnings(api: KubernetesApi, namespace: string, name: string): Promise<string[]> {
  const query = new URLSearchParams({ fieldSelector: `involvedObject.name=${name},type=Warning` }).toString();
  const response = await api("GET", `/api/v1/namespaces/${namespace}/events?${query}`).catch(() => undefined);
  if (response === undefined) return [];

  return (JSON.parse(response.body) as { items: { message: string }[] }).items.map(({ message }) => message);
}
