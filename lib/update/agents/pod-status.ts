import { Condition, findCondition, listContainerStatuses, normalWaitingReasons, Pod } from "../../kubernetes/pod";

export type PodPhase = "terminating" | "portsInUse" | "starting" | "error" | "unready" | "ready";

export interface PodStatus {
  readonly phase: PodPhase;
  /** The phase in words, with Kubernetes' reason if there is one. */
  readonly detail: string;
}

/** An agent's pod at one moment. */
export interface AgentPod extends PodStatus {
  readonly name: string;
  readonly uid: string;
  /** The hash of the pod template. */
  readonly revision: string;
  readonly ageSeconds: number;
  /** How long it has been ready. Zero if it is not. */
  readonly readySeconds: number;
  /** Whether it is or has ever been ready. */
  readonly wasReady: boolean;
  /** Whether it should have been started or terminated a while ago, which means that its kubelet is not acting. */
  readonly overdue: boolean;
}

const overdueAfterSeconds = 30;
const unacknowledgedAfterSeconds = 60;

/** @param now the API server's clock */
export function summarizePod(pod: Pod, now: number): AgentPod {
  const { metadata, status } = pod;
  const secondsSince = (time: string | undefined) => (time === undefined ? 0 : (now - Date.parse(time)) / 1000);
  const podStatus = getPodStatus(pod);
  const isReady = podStatus.phase === "ready";

  // The Ready condition of a pod that has never been ready dates from the pod's start.
  const transitionSeconds = secondsSince(findCondition(status.conditions, "Ready")?.lastTransitionTime);
  const changedAfterStart = secondsSince(status.startTime) - transitionSeconds > 5;

  // The kubelet sets the start time before it pulls the image.
  const ageSeconds = secondsSince(metadata.creationTimestamp);
  const isIgnored = podStatus.phase === "starting" && pod.spec.nodeName !== undefined && status.startTime === undefined;

  return {
    ...podStatus,
    name: metadata.name,
    uid: metadata.uid,
    revision: metadata.labels?.["controller-revision-hash"] ?? "",
    ageSeconds,
    readySeconds: isReady ? Math.max(0, transitionSeconds) : 0,
    wasReady: isReady || changedAfterStart,
    // The deletion timestamp is the end of the grace period.
    overdue:
      secondsSince(metadata.deletionTimestamp) > overdueAfterSeconds ||
      (isIgnored && ageSeconds > unacknowledgedAfterSeconds),
  };
}

/** Until a DaemonSet's pod is scheduled, only its affinity names its node. */
export function getNodeName({ spec }: Pod): string {
  const required = spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution;
  return spec.nodeName ?? required?.nodeSelectorTerms[0]?.matchFields?.[0]?.values[0] ?? "";
}

function getPodStatus(pod: Pod): PodStatus {
  const { metadata, status } = pod;
  if (metadata.deletionTimestamp !== undefined) return { phase: "terminating", detail: "Terminating" };
  if (findCondition(status.conditions, "Ready")?.status === "True") return { phase: "ready", detail: "Ready" };
  if (status.phase === "Failed") return describeError(status);

  const scheduled = findCondition(status.conditions, "PodScheduled");
  if (scheduled?.status === "False") {
    if (!scheduled.message?.includes("free ports")) return describeError(scheduled);
    return { phase: "portsInUse", detail: "Unschedulable until another pod on the node releases the agent's ports" };
  }

  for (const { state } of listContainerStatuses(pod)) {
    const { waiting, terminated } = state ?? {};
    if (waiting?.reason !== undefined && !normalWaitingReasons.includes(waiting.reason)) return describeError(waiting);
    if (terminated && terminated.exitCode !== 0) {
      return describeError({ reason: terminated.reason, message: `exit code ${terminated.exitCode}` });
    }
  }

  if (status.containerStatuses?.some(({ state }) => state?.running !== undefined)) {
    const isCache = metadata.labels?.["app.kubernetes.io/component"] === "cache";
    const cause = isCache ? "" : ", usually because it cannot reach the servers or they have no leader";
    return { phase: "unready", detail: `running but not ready${cause}` };
  }
  return { phase: "starting", detail: "Pending, while the image is pulled or the container is created" };
}

function describeError({ reason = "Failed", message }: Pick<Condition, "reason" | "message">): PodStatus {
  return { phase: "error", detail: message === undefined ? reason : `${reason}: ${message}` };
}
