// Which pod, and which of its containers, an instance belongs to. An address is not an identity: the pod must also be on
// the agent's node, and be allowed to register the service.

import { matchesService } from "../../consul/service-patterns";
import { findPortCheck } from "./checks";
import type { Instance } from "./instance";
import { Container, isRunning, Pod, Port } from "./pod";

export type Endpoint = Pick<Instance, "service" | "address" | "port">;

export interface Match {
  readonly instance: Instance;
  /** Undefined if no pod is known, although the instance has a check that the controller added. */
  readonly pod: Pod | undefined;
  /** The containers that may serve it. More than one if the pod's spec does not tell. */
  readonly containers: readonly Container[];
  /** Whether a TCP connection can show that it is up. */
  readonly isTcp: boolean;
  /** Whether it was an earlier pod's at this address, and nothing has checked since that this pod serves it. */
  readonly isInherited: boolean;
  /** Whether its container has been ready since it started. */
  readonly hasBeenReady: boolean;
  /** Whether its container has exited, and its TTL check has not failed since. */
  readonly hasOutlivedContainer: boolean;
  /** Whether it was seen before its pod ended. If not, a later pod at this address may have registered it. */
  readonly predatesEnd: boolean;
}

/** A pod that is deleted by force may keep running, but a later pod with its address must not stay hidden for long. */
const maxGraceMs = 30_000;

/** Whether its container runs, and will soon be stopped. */
export function isStopping({ pod, containers }: Match, now: number): boolean {
  if (pod === undefined || !containers.some(isRunning)) return false;
  if (pod.phase === "ended") return now - pod.endedAt < Math.min(pod.graceSeconds * 1000, maxGraceMs);

  return pod.phase === "terminating" || containers.some(({ isAboutToStop }) => isAboutToStop);
}

/** Whether its container runs, and fails its readiness probe. */
export function isUnready({ pod, containers }: Match): boolean {
  const fails = (container: Container): boolean => isRunning(container) && container.isReady === false;
  return pod?.phase === "live" && containers.length === 1 && containers.every(fails);
}

/**
 * @param pods those on the instances' node. The result omits every instance that has nothing to do with them.
 * @param previous the last result for that node
 */
export function matchInstances(
  pods: readonly Pod[],
  instances: readonly Instance[],
  previous: readonly Match[] = [],
): Match[] {
  return instances.flatMap((instance): Match[] => {
    const last = previous.find(({ instance: { id, address } }) => id === instance.id && address === instance.address);
    const pod = findOwner(pods, instance, last);

    if (pod) return [matchPod(instance, pod, last)];

    const history = { isInherited: false, hasBeenReady: false, hasOutlivedContainer: false, predatesEnd: false };
    return instance.addedChecks.length > 0 ? [{ instance, pod, containers: [], isTcp: true, ...history }] : [];
  });
}

function matchPod(instance: Instance, pod: Pod, last: Match | undefined): Match {
  const { containers, isTcp } = matchContainers(pod, instance);
  const before = last?.pod?.uid === pod.uid ? last : undefined;
  const hasExited = before !== undefined && countExits(containers) > countExits(before.containers);
  const wasReady = before?.hasBeenReady === true && !hasExited;

  return {
    instance,
    pod,
    containers,
    isTcp,
    isInherited: isInherited(instance, pod, last),
    hasBeenReady: wasReady || containers.some(({ hasBeenReady }) => hasBeenReady),
    hasOutlivedContainer:
      instance.heartbeatCheckId !== undefined && (hasExited || before?.hasOutlivedContainer === true),
    predatesEnd: last?.pod !== undefined && (last.pod.phase !== "ended" || last.predatesEnd),
  };
}

function countExits(containers: readonly Container[]): number {
  return containers.reduce((sum, { exits }) => sum + exits, 0);
}

function isInherited(instance: Instance, { uid }: Pod, last: Match | undefined): boolean {
  if (findPortCheck(instance)) return false;
  if (instance.addedChecks.some(({ id }) => !id.includes(uid))) return true;
  return last?.pod !== undefined && (last.pod.uid !== uid || last.isInherited);
}

/** A pod that has not ended takes precedence. If two of them claim the instance, neither gets it. */
function findOwner(pods: readonly Pod[], instance: Instance, last: Match | undefined): Pod | undefined {
  const candidates = pods.filter(
    (pod) => canOwn(pod, instance) || (pod.phase === "ended" && pod.uid === last?.pod?.uid),
  );
  const current = candidates.filter(({ phase }) => phase !== "ended");
  if (current.length > 0) return current.length === 1 ? current[0] : undefined;

  return candidates.sort((a, b) => b.endedAt - a.endedAt)[0];
}

export function canOwn(pod: Pod, instance: Endpoint): boolean {
  return hasAddress(pod, instance) && matchesService(pod.services, instance.service);
}

/** All pods of a node share its address, so an instance there is a pod's only if the pod has reserved that host port. */
function hasAddress(pod: Pod, { address, port }: Endpoint): boolean {
  if (address !== pod.hostIp) return address === pod.ip;
  return pod.containers.some(({ ports }) => ports.some(({ hostPort }) => hostPort === port));
}

/** Whether a pod may have registered the instance before the kubelet has reported its address. */
export function mayBecomeOwner(pod: Pod, instance: Instance): boolean {
  return pod.ip === "" && matchesService(pod.services, instance.service);
}

/** Where the pod's containers declare or probe the instance's port. */
export function listInstancePorts({ pod, instance }: { pod: Pod | undefined; instance: Endpoint }): Port[] {
  const isInstancePort = ({ port, hostPort }: Port): boolean =>
    (instance.address === pod?.hostIp ? hostPort : port) === instance.port;
  return pod?.containers.flatMap(({ ports }) => ports.filter(isInstancePort)) ?? [];
}

export function matchContainers(pod: Pod, instance: Endpoint): Pick<Match, "containers" | "isTcp"> {
  const ports = listInstancePorts({ pod, instance });
  const byPort = pod.containers.filter((container) => container.ports.some((port) => ports.includes(port)));
  const byToken = pod.containers.filter(({ tokens }) => matchesService(tokens.flat(), instance.service));
  const byBoth = byPort.filter((container) => byToken.includes(container));
  const containers = [byBoth, byPort, byToken].find(({ length }) => length > 0) ?? pod.containers;

  const isTcp = ports.length > 0 ? ports.some((port) => port.isTcp) : instance.port !== 0;
  return { containers, isTcp };
}
