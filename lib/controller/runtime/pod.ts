// Reduces a Pod to what the decisions depend on. The state of its containers comes from the kubelet. The Ready condition
// does not: the node controller also clears it if it loses contact with a node whose pods are fine.

import type { ServicePatterns } from "../../consul/service-patterns";
import { listsReadinessGate, NamespaceConfig, readinessGate } from "./config";
import type { ConditionObject, ContainerObject, ContainerStatusObject, PodObject } from "./pod-object";
import { CheckFields, resolveProbePort, translateReadinessProbe } from "./probe";
import { getStatelessWorkload } from "./workload";

export interface Port {
  readonly port: number;
  readonly hostPort?: number | undefined;
  readonly isTcp: boolean;
  /** Whether the readiness or liveness probe connects to it. */
  readonly isProbed: boolean;
}

export interface Container {
  readonly name: string;
  /** `new` has not run yet. */
  readonly state: "new" | "running" | "exited";
  /** When its current run began, in milliseconds since the epoch. 0 unless it is running. */
  readonly startedAt: number;
  /** How often it has exited. */
  readonly exits: number;
  /** Whether OpenKruise has announced that it will stop this run. */
  readonly isAboutToStop: boolean;
  /** Whether the pod's status shows that it has been ready in this run. */
  readonly hasBeenReady: boolean;
  /** The result of its readiness probe. Undefined if it has none. */
  readonly isReady: boolean | undefined;
  readonly readinessCheck: CheckFields | undefined;
  /** The ports that it declares, or that its probes query. */
  readonly ports: readonly Port[];
  /** What each of the token Secrets that it reads can register. */
  readonly tokens: readonly ServicePatterns[];
}

export interface Pod {
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
  readonly resourceVersion: string;
  /** The same for pods that are interchangeable. */
  readonly statelessWorkload: string | undefined;
  readonly nodeName: string;
  /** Empty until the kubelet has reported it. */
  readonly hostIp: string;
  /** Empty until the kubelet has reported it. */
  readonly ip: string;
  readonly isHostNetwork: boolean;
  /** An `ended` pod has finished, failed or been deleted. Another pod may have its address. */
  readonly phase: "live" | "terminating" | "ended";
  /** In milliseconds since the epoch. 0 if it has not ended, or if the time is unknown. */
  readonly endedAt: number;
  readonly graceSeconds: number;
  /** Whether its Ready condition is false, for any reason. */
  readonly isNotReady: boolean;
  readonly isUpdatingInPlace: boolean;
  /** Undefined if it does not list the gate. */
  readonly gate: "unset" | "closed" | "open" | undefined;
  readonly services: ServicePatterns;
  readonly containers: readonly Container[];
}

/** OpenKruise clears the first before an in-place update, and the second for its lifecycle hooks and container restarts. */
const inPlaceCondition = "InPlaceUpdateReady";
const lifecycleCondition = "KruisePodReady";

const startupLimitMs = 300_000;
/** The kubelet can report that a container has exited after it has started the next one. */
const reportDelayMs = 2000;

export const isRunning = ({ state }: Container): boolean => state === "running";

export const isStarting = ({ startedAt }: Container, now: number): boolean => now - startedAt < startupLimitMs;

export function summarizePod(object: PodObject, config: NamespaceConfig): Pod {
  const { metadata, spec, status = {} } = object;
  const hasEnded = status.phase === "Succeeded" || status.phase === "Failed";
  const statuses = [...(status.containerStatuses ?? []), ...(status.initContainerStatuses ?? [])];
  const sidecars = (spec.initContainers ?? []).filter(({ restartPolicy }) => restartPolicy === "Always");
  const announcements = [inPlaceCondition, lifecycleCondition].flatMap(
    (type) => findFalseCondition(object, type) ?? [],
  );
  const unreadySince = parseTime(findFalseCondition(object, "ContainersReady")?.lastTransitionTime);

  const containers = [...spec.containers, ...sidecars].map((container): Container => {
    const current = statuses.find(({ name }) => name === container.name);
    const state = hasEnded ? "exited" : getContainerState(current);
    const startedAt = parseTime(current?.state?.running?.startedAt);
    const isInThisRun = ({ lastTransitionTime: time }: ConditionObject): boolean =>
      !time || parseTime(time) >= startedAt;

    return {
      name: container.name,
      state,
      startedAt,
      exits: (current?.restartCount ?? 0) + (state === "exited" ? 1 : 0),
      isAboutToStop: state === "running" && announcements.some(isInThisRun),
      hasBeenReady: state === "running" && (current?.ready === true || unreadySince > startedAt + reportDelayMs),
      isReady: container.readinessProbe && current?.ready === true,
      readinessCheck: current?.ready ? undefined : translateReadinessProbe(container, status.podIP ?? ""),
      ports: listPorts(container),
      tokens: listTokens(object, [container], config),
    };
  });

  return {
    namespace: metadata.namespace,
    name: metadata.name,
    uid: metadata.uid,
    resourceVersion: metadata.resourceVersion,
    statelessWorkload: getStatelessWorkload(object),
    nodeName: spec.nodeName ?? "",
    hostIp: status.hostIP ?? "",
    ip: status.podIP ?? "",
    isHostNetwork: spec.hostNetwork === true,
    phase: hasEnded ? "ended" : isTerminating(object) ? "terminating" : "live",
    endedAt: hasEnded ? Math.max(0, ...statuses.map(({ state }) => parseTime(state?.terminated?.finishedAt))) : 0,
    graceSeconds: spec.terminationGracePeriodSeconds ?? 30,
    isNotReady: findFalseCondition(object, "Ready") !== undefined,
    isUpdatingInPlace: findFalseCondition(object, inPlaceCondition) !== undefined,
    gate: getGate(object),
    services: listServices(object, config, hasEnded),
    containers,
  };
}

function parseTime(text: string | null | undefined): number {
  return text ? Date.parse(text) : 0;
}

function getContainerState(status: ContainerStatusObject | undefined): Container["state"] {
  if (status?.state?.running) return "running";
  return (status?.state?.terminated ?? status?.lastState?.terminated) ? "exited" : "new";
}

function findCondition({ status }: PodObject, type: string): ConditionObject | undefined {
  return status?.conditions?.find((condition) => condition.type === type);
}

function findFalseCondition(pod: PodObject, type: string): ConditionObject | undefined {
  const condition = findCondition(pod, type);
  return condition?.status === "False" ? condition : undefined;
}

/** A pod that is evicted from an unreachable node keeps serving, until its kubelet returns and restores Ready. */
function isTerminating(pod: PodObject): boolean {
  if (pod.metadata.deletionTimestamp === undefined) return false;

  const isEvictedForTaint = findCondition(pod, "DisruptionTarget")?.reason === "DeletionByTaintManager";
  const isUnknownToKubelet = isEvictedForTaint && findCondition(pod, "Ready")?.status === "False";
  return !isUnknownToKubelet;
}

function getGate(pod: PodObject): Pod["gate"] {
  if (!listsReadinessGate(pod.spec)) return undefined;

  const condition = findCondition(pod, readinessGate);
  if (condition === undefined) return "unset";
  return condition.status === "True" ? "open" : "closed";
}

function listPorts(container: ContainerObject): Port[] {
  const probed = [container.readinessProbe, container.livenessProbe].flatMap(
    (probe) => resolveProbePort(container, probe) ?? [],
  );
  const declared = (container.ports ?? []).map(({ containerPort, hostPort, protocol = "TCP" }) => ({
    port: containerPort,
    hostPort,
    isTcp: protocol === "TCP",
    isProbed: protocol === "TCP" && probed.includes(containerPort),
  }));
  const undeclared = probed.filter((port) => !declared.some((other) => other.port === port && other.isTcp));

  return [...declared, ...[...new Set(undeclared)].map((port) => ({ port, isTcp: true, isProbed: true }))];
}

/** The names of the Secrets that those containers read. */
export function listSecrets(pod: PodObject, containers: readonly ContainerObject[]): string[] {
  const secrets = containers.flatMap(({ env = [], envFrom = [], volumeMounts = [] }) => {
    const volumes = (pod.spec.volumes ?? []).filter((volume) => volumeMounts.some(({ name }) => name === volume.name));
    return [
      ...env.map(({ valueFrom }) => valueFrom?.secretKeyRef?.name),
      ...envFrom.map(({ secretRef }) => secretRef?.name),
      ...volumes.map(({ secret }) => secret?.secretName),
      ...volumes.flatMap(({ projected }) => projected?.sources?.map(({ secret }) => secret?.name) ?? []),
    ];
  });
  return secrets.filter((name) => name !== undefined);
}

function listTokens(
  pod: PodObject,
  containers: readonly ContainerObject[],
  config: NamespaceConfig,
): ServicePatterns[] {
  const secrets = listSecrets(pod, containers);
  return Object.entries(config.tokens).flatMap(([secret, services]) => (secrets.includes(secret) ? [services] : []));
}

/**
 * A pod that reads none of the token Secrets may have a copy of any of them. That is too little evidence once it has
 * ended, as a Job's pod has, and its address is free.
 */
function listServices(pod: PodObject, config: NamespaceConfig, hasEnded: boolean): ServicePatterns {
  const { containers, initContainers = [], serviceAccountName = "default" } = pod.spec;
  const tokens = listTokens(pod, [...containers, ...initContainers], config);
  const loginServices = config.logins
    .filter(({ serviceAccounts }) => serviceAccounts.length === 0 || serviceAccounts.includes(serviceAccountName))
    .flatMap(({ services }) => services ?? [serviceAccountName]);

  return [...(tokens.length > 0 || hasEnded ? tokens : Object.values(config.tokens)).flat(), ...loginServices];
}
