import { KubernetesApi } from "../../../../lib/kubernetes/api";
import { imagePullFix, isImagePullError } from "../../../../lib/kubernetes/job-image";
import { findCondition, hasPodEnded, Pod } from "../../../../lib/kubernetes/pod";
import { listWarnings, temporaryContainerName } from "../../../../lib/kubernetes/temporary-job";
import { Pending, poll } from "../../../../lib/util/poll";
import { fail, Finding, ok, unknown } from "../../../report/finding";

export interface PullJob {
  readonly api: KubernetesApi;
  readonly namespace: string;
  readonly name: string;
  readonly image: string;
}

export interface PullOptions {
  readonly signal?: AbortSignal | undefined;
  readonly scheduleSeconds?: number;
  /** By default, a kubelet pulls one image at a time, so this must suffice for all of them. */
  readonly pullSeconds?: number;
}

const intervalMs = 1000;

export async function waitForPull(
  job: PullJob,
  { signal, scheduleSeconds = 60, pullSeconds = 300 }: PullOptions,
): Promise<Finding> {
  const node = await poll<string | undefined>(
    async () => (await findPod(job))?.spec.nodeName ?? new Pending("not scheduled"),
    { timeoutMs: scheduleSeconds * 1000, intervalMs, signal, onTimeout: () => undefined },
  );
  if (node === undefined) return describeUnscheduled(job);

  return poll<Finding>(() => inspectPull(job, node), {
    timeoutMs: pullSeconds * 1000,
    intervalMs,
    signal,
    onTimeout: ({ reason }) => describeUnfinished(job, node, reason),
  });
}

async function findPod({ api, namespace, name }: PullJob): Promise<Pod | undefined> {
  const query = new URLSearchParams({ labelSelector: `job-name=${name}` }).toString();
  const { body } = await api("GET", `/api/v1/namespaces/${namespace}/pods?${query}`);
  return (JSON.parse(body) as { items: Pod[] }).items[0];
}

async function inspectPull(job: PullJob, node: string): Promise<Finding | Pending> {
  const { api, namespace, image } = job;
  const pod = await findPod(job);
  if (pod === undefined) return describeUnfinished(job, node, "its pod was deleted");

  // An evicted pod's container is terminated too, but has no image ID.
  const container = pod.status.containerStatuses?.find(({ name }) => name === temporaryContainerName);
  if (container?.imageID) return ok(`${node} pulled ${image}`);
  if (hasPodEnded(pod)) return describeUnfinished(job, node, pod.status.message ?? "its pod has ended");

  const warnings = await listWarnings(api, namespace, pod.metadata.name);
  const { reason = "", message = reason } = container?.state?.waiting ?? {};
  if (!isImagePullError(reason)) return new Pending(warnings.at(-1) ?? "its pod is still pending");

  // During a back-off, the status may lack the cause.
  const event = warnings.findLast((warning) => warning.startsWith("Failed to pull"));
  const cause = reason === "ImagePullBackOff" ? (event ?? message) : message;
  return fail(`${node} cannot pull ${image}: ${cause}`, imagePullFix);
}

async function describeUnscheduled(job: PullJob): Promise<Finding> {
  const { api, namespace, name, image } = job;
  const pod = await findPod(job);

  if (pod === undefined) {
    const reason = (await listWarnings(api, namespace, name)).at(-1) ?? "no reason given";
    return unknown(
      `the pod that pulls ${image} was not created: ${reason}`,
      "Check the ResourceQuotas and admission policies. Set labels that they require in consul:cluster.podLabels",
    );
  }

  const reason = findCondition(pod.status.conditions, "PodScheduled")?.message ?? "no reason given";
  return unknown(
    `the pod that pulls ${image} was not scheduled: ${reason}`,
    "Add a Ready node that can run it, then run `doctor` again",
  );
}

function describeUnfinished({ image }: PullJob, node: string, reason: string): Finding {
  return unknown(
    `${node} did not finish pulling ${image}: ${reason}`,
    `Check \`kubectl describe node ${node}\` and its route to the registry, then run \`doctor\` again`,
  );
}
