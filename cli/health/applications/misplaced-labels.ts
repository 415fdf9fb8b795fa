// Finds pods that lack the label because their chart has put it elsewhere.

import type { V1Pod } from "@kubernetes/client-node";
import { appLabel } from "../../../lib/apps/injection";
import { ApiError, KubernetesApi } from "../../../lib/kubernetes/api";
import { ObjectCache } from "../../../lib/kubernetes/object-cache";
import { hasPodEnded, ObjectMeta } from "../../../lib/kubernetes/pod";
import { formatWorkload, getWorkload, Workload } from "../../../lib/kubernetes/workload";
import { mapConcurrently } from "../../../lib/util/collections";
import type { AppFault, Registrations } from "./catalog";
import { getLabel, isConnected } from "./labelled-pods";
import { describeWorkloads, getOwner, isTerminating } from "./pods";

interface WorkloadSpec {
  readonly template?: Pick<V1Pod, "metadata">;
  readonly jobTemplate?: { readonly spec?: WorkloadSpec };
  /** Where an Argo Rollout without a template gets one. */
  readonly workloadRef?: Pick<Workload, "kind" | "name">;
}

interface WorkloadObject {
  readonly metadata: ObjectMeta;
  readonly spec?: WorkloadSpec;
}

/** A pod without the label, and a workload that may have it. */
interface Candidate {
  readonly pod: V1Pod;
  readonly owner: Workload;
}

interface MisplacedLabel extends Candidate {
  readonly app: string;
  readonly spec: WorkloadSpec;
}

interface Failure {
  readonly kind: string;
  readonly error: ApiError;
}

const concurrentRequests = 8;

/** Lists only the labelled workloads of the kinds that have a pod without the label, in the applications' namespaces. */
export async function queryMisplacedLabels(
  api: KubernetesApi,
  { injected, pods }: Pick<Registrations, "injected" | "pods">,
): Promise<AppFault[]> {
  const namespaces = new Set(injected.map(({ namespace }) => namespace));
  const unlabelled = pods
    .filter((pod) => namespaces.has(pod.metadata?.namespace ?? "") && getLabel(pod) === undefined)
    .filter((pod) => !hasPodEnded(pod) && !isTerminating(pod));

  const candidates = unlabelled.flatMap((pod) => listOwners(pod).map((owner) => ({ pod, owner })));
  const collections = [...Map.groupBy(candidates, getCollectionPath)];
  const results = await mapConcurrently(collections, concurrentRequests, ([path, own]) => query(api, path, own));

  // A CronJob and its Job can both have the label.
  const byPod = Map.groupBy(
    results.flatMap(({ misplaced }) => misplaced),
    ({ pod }) => pod,
  );
  const onWorkloads = describeWorkloads([...byPod.keys()], (name, pod) =>
    (byPod.get(pod) ?? []).slice(0, 1).map((label) => describe(name, label)),
  );
  const unchecked = Map.groupBy(
    results.flatMap(({ failure }) => failure ?? []),
    ({ kind }) => kind,
  );

  return [
    ...onWorkloads.flat(),
    ...findAnnotations(unlabelled),
    ...[...unchecked.values()].flatMap((failures) => failures.slice(0, 1).map(describeFailure)),
  ];
}

/** A CronJob names its Jobs after itself and the minute since the epoch. */
function listOwners(pod: V1Pod): Workload[] {
  if (getOwner(pod) === undefined) return [];

  const workload = getWorkload(pod.metadata);
  const [, cronJob] = (workload.kind === "Job" ? /^(.+)-\d{8}$/.exec(workload.name) : null) ?? [];
  return cronJob === undefined ? [workload] : [workload, { ...workload, kind: "CronJob", name: cronJob }];
}

function getCollectionPath({ pod, owner: { apiVersion, kind } }: Candidate): string {
  const root = apiVersion === "v1" ? "api" : "apis";
  return `/${root}/${apiVersion}/namespaces/${pod.metadata?.namespace}/${kind.toLowerCase()}s`;
}

/** A kind that cannot be listed must not hide the other findings. */
async function query(
  api: KubernetesApi,
  path: string,
  candidates: readonly Candidate[],
): Promise<{ misplaced: MisplacedLabel[]; failure?: Failure }> {
  try {
    const objects = await new ObjectCache<WorkloadObject>(api, path, appLabel).poll();
    const byName = Map.groupBy(candidates, ({ owner }) => owner.name);
    return { misplaced: objects.flatMap((object) => findMisplaced(object, byName.get(object.metadata.name) ?? [])) };
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    // A kind of its own may have an irregular plural.
    if (error.status === 404) return { misplaced: [] };

    return { misplaced: [], failure: { kind: candidates[0]?.owner.kind ?? "", error } };
  }
}

function findMisplaced({ metadata, spec = {} }: WorkloadObject, candidates: readonly Candidate[]): MisplacedLabel[] {
  // Its rollout or its next Job has yet to replace these pods.
  const { template = {} } = spec.jobTemplate?.spec ?? spec;
  if (getLabel(template) !== undefined) return [];

  const app = metadata.labels?.[appLabel] ?? "";
  return candidates.filter(({ pod }) => !isConnected(pod, app)).map((candidate) => ({ ...candidate, app, spec }));
}

function describe(name: string, { pod, owner, app, spec }: MisplacedLabel): AppFault {
  return {
    message: `${name} is not connected: the label ${appLabel}=${app} is on ${formatWorkload(owner)}, and not on its pods`,
    fix: `Add it to ${describeTemplate(pod, spec)}`,
  };
}

function describeTemplate(pod: V1Pod, { workloadRef }: WorkloadSpec): string {
  const labels = "spec.template.metadata.labels";
  const kinds = listOwners(pod).map(({ kind }) => kind);

  if (kinds.includes("CronJob")) return `the CronJob's spec.jobTemplate.${labels}`;
  if (kinds.includes("Job")) return `${labels}, and recreate the Job`;
  return workloadRef ? `${labels} of the ${workloadRef.kind} ${workloadRef.name}` : labels;
}

function describeFailure({ kind, error }: Failure): AppFault {
  return {
    message: `cannot check the labels of each ${kind}: ${error.message}`,
    fix:
      error.status === 403
        ? "Grant that permission in the applications' namespaces"
        : "Try again once it can be listed",
  };
}

function findAnnotations(unlabelled: readonly V1Pod[]): AppFault[] {
  const pods = unlabelled.filter((pod) => {
    const app = pod.metadata?.annotations?.[appLabel];
    return app !== undefined && !isConnected(pod, app);
  });

  return describeWorkloads(pods, (name) => ({
    message: `${name} is not connected: it has ${appLabel} as an annotation`,
    fix: "Make it a label of the pod template",
  }));
}
