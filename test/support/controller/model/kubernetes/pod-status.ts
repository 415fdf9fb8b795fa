/** A pod as its kubelet reports it. */
import { readinessGate } from "../../../../../lib/controller/runtime/config";
import type { ConditionObject, ContainerObject, PodObject } from "../../../../../lib/controller/runtime/pod-object";
import { buildContainer, buildOwnerMetadata, buildPodObject, httpProbe, shop } from "../../pod-objects";
import { formatTime, isTrue } from "./api-server";
import { Application, Pod, proxyStatusPort } from "./pod";

/** OpenKruise's readiness gate. */
export const inPlaceGate = "InPlaceUpdateReady";
export const agentPods = { namespace: "consul", labelSelector: "app.kubernetes.io/component=agent" };

type Run = Pick<Application, "startedAt" | "exitedAt" | "runs" | "isReady">;

function describeContainer({ service, port, pod }: Application): ContainerObject {
  const { probeSeconds, isHostNetwork, sidecar } = pod.shape;
  const rewritten = { port: proxyStatusPort, path: `/app-health/${service}/readyz` };
  const httpGet = sidecar === "istio-proxy" ? rewritten : { port, path: "/ready" };

  return buildContainer(service, {
    ...(probeSeconds > 0 ? { readinessProbe: { ...httpProbe, httpGet, periodSeconds: probeSeconds } } : {}),
    ...(isHostNetwork ? { ports: [{ containerPort: port, hostPort: port }] } : {}),
  });
}

function describeRun(name: string, { startedAt, exitedAt, runs, isReady }: Run) {
  const exited = exitedAt === undefined ? {} : { terminated: { finishedAt: formatTime(exitedAt) } };
  const state = startedAt === undefined ? exited : { running: { startedAt: formatTime(startedAt) } };
  return { name, ready: isReady, restartCount: Math.max(0, runs - 1), state, lastState: runs > 1 ? exited : {} };
}

function getSidecarRun({ isSidecarUp, hasEnded, createdAt, endedAt, clock, ip }: Pod): Run {
  if (ip === "") return { startedAt: undefined, exitedAt: undefined, runs: 0, isReady: false };
  if (isSidecarUp && !hasEnded) return { startedAt: createdAt, exitedAt: undefined, runs: 1, isReady: true };
  return { startedAt: undefined, exitedAt: endedAt ?? clock.now, runs: 1, isReady: false };
}

function listGates({ shape }: Pod): string[] {
  return [...(shape.hasGate ? [readinessGate] : []), ...(shape.kind === "CloneSet" ? [inPlaceGate] : [])];
}

export function describePod(pod: Pod): PodObject {
  const { name, uid, ip, node, shape, applications } = pod;
  const sidecars = shape.sidecar === undefined ? [] : [shape.sidecar];
  const phase = applications.every(({ runs }) => runs > 0) ? "Running" : "Pending";
  const { metadata, spec, status } = buildPodObject({ name, hostIp: node.ip, ip: ip || undefined, containers: [] });

  const containers = [
    ...applications.map(describeContainer),
    ...sidecars.map((sidecar) => ({ name: sidecar, readinessProbe: { httpGet: { port: 15021 } } })),
  ];
  const containerStatuses = [
    ...applications.map((application) => describeRun(application.service, application)),
    ...sidecars.map((sidecar) => describeRun(sidecar, getSidecarRun(pod))),
  ];
  const readinessGates = listGates(pod).map((conditionType) => ({ conditionType }));
  const startTime = formatTime(pod.createdAt);
  const identity = { uid, namespace: pod.isForeign ? "finance" : shop.name, creationTimestamp: startTime };
  const progress = { phase: pod.hasEnded ? "Failed" : phase, startTime };

  return {
    metadata: { ...metadata, ...identity, ...buildOwnerMetadata({ ...shape, revision: pod.revision }) },
    spec: { ...spec, containers, readinessGates, hostNetwork: shape.isHostNetwork },
    status: { ...status, ...progress, containerStatuses },
  };
}

export function listConditions(pod: Pod, stored: PodObject | undefined): ConditionObject[] {
  const areContainersReady = pod.isSidecarUp && pod.applications.every(({ isReady }) => isReady);
  const isReady = areContainersReady && listGates(pod).every((gate) => isTrue(stored, gate));
  return [
    { type: "ContainersReady", status: areContainersReady ? "True" : "False" },
    { type: "Ready", status: isReady ? "True" : "False" },
  ];
}

export function describeAgentPod(hostIp: string, startedAt: number): PodObject {
  const containers = [[{ name: "consul" }, { startedAt }]] as const;
  const pod = buildPodObject({ name: `agent-${hostIp}`, hostIp, ip: hostIp, containers, spec: { hostNetwork: true } });
  return { ...pod, metadata: { ...pod.metadata, namespace: agentPods.namespace, uid: `${hostIp}-${startedAt}` } };
}

/** Its node has no agent, and the node's address is the pod's own. */
export function describeVirtualNodePod(startedAt: number): PodObject {
  const ip = "10.2.0.1";
  return buildPodObject({ name: "virtual", hostIp: ip, ip, containers: [[buildContainer("orders"), { startedAt }]] });
}
