import { formatDocsPath } from "../util/hints";
import { formatLabelSelector, KubernetesApi } from "./api";
import { Pod } from "./pod";

/** How long a pod may keep failing to pull its image. A registry's brief outage must not fail the Job. */
const imagePullSeconds = 60;

export const imagePullFix = `Check that the nodes can reach the registry, that it has this image, and the registry credentials (${formatDocsPath("operations/mainland-china.md")})`;

export function isImagePullError(reason: string): boolean {
  return /^(ErrImage|ImagePull|InvalidImageName)/.test(reason);
}

/**
 * Ends the Jobs whose pods cannot pull their image, by shortening their deadline. Kubernetes would retry until the
 * original deadline.
 * @param failingSince when each pod was first seen failing, by UID. Pass the same map in every call. Without it,
 * one failed pull is enough.
 * @returns a message for each Job that was ended
 */
export async function failJobsWithoutImage(
  api: KubernetesApi,
  namespace: string,
  labels: Readonly<Record<string, string>>,
  failingSince?: Map<string, number>,
): Promise<string[]> {
  const query = new URLSearchParams({ labelSelector: formatLabelSelector(labels) }).toString();
  const { body, time } = await api("GET", `/api/v1/namespaces/${namespace}/pods?${query}`);
  const messages: string[] = [];

  for (const { metadata, status } of (JSON.parse(body) as { items: Pod[] }).items) {
    const job = metadata.ownerReferences?.find(({ kind }) => kind === "Job")?.name;
    const container = status.containerStatuses?.find(({ state }) => isImagePullError(state?.waiting?.reason ?? ""));
    if (job === undefined || container === undefined || metadata.deletionTimestamp) continue;

    if (failingSince !== undefined) {
      const since = failingSince.get(metadata.uid) ?? time;
      failingSince.set(metadata.uid, since);
      if (time - since < imagePullSeconds * 1000) continue;
    }

    await api("PATCH", `/apis/batch/v1/namespaces/${namespace}/jobs/${job}`, { spec: { activeDeadlineSeconds: 1 } });
    messages.push(
      `the Job ${job} cannot pull ${container.image} (${container.state?.waiting?.message ?? "no reason given"}). ` +
        "Fix or revert the image settings, then run `pulumi up` again",
    );
  }
  return messages;
}
