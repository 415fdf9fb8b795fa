// Which instances are dead. They are hidden even if their service has no other.

import { matchesService } from "../../consul/service-patterns";
import { buildPortCheck, buildReadinessCheck, Check, findCheck, findPortCheck, hasPassed, isHidden } from "./checks";
import type { Match } from "./match";
import { Container, isRunning, isStarting, Pod } from "./pod";

/** For this long after a container has restarted or a pod has ended, its instance is taken to be down. */
const recentMs = 10_000;

/** Whether its pod has ended, and the agent has found its port closed. */
export function isGone({ instance, pod }: Match): boolean {
  const portCheck = findPortCheck(instance);
  const isPortClosed = portCheck?.hasResult === true && !portCheck.isPassing;
  return isPortClosed && (pod === undefined || pod.phase === "ended");
}

/**
 * Whether its pod has just ended, with all of its containers. Another pod may open the same port at this address before
 * the agent finds it closed. Later, that pod may also have registered the same ID.
 */
export function hasJustDied({ pod, predatesEnd }: Match, now: number): boolean {
  return pod?.phase === "ended" && hasFinished(pod) && predatesEnd && now - pod.endedAt < recentMs;
}

/** Whether no container of the pod will run again, so that its address may be free. */
function hasFinished({ phase, containers }: Pod): boolean {
  return phase !== "live" && !containers.some(isRunning);
}

export function listChecksForFacts(match: Match, now: number): Check[] {
  const { instance, pod, isTcp } = match;
  const checks = needsPortCheck(match, now) ? [buildPortCheck(instance, pod, isKnownToBeDown(match, now))] : [];

  // If its port tells nothing, only its readiness probe can show that the container serves again.
  const needsProbe = hasExited(match) && (!isTcp || isBehindProxy(match));
  const probe = needsProbe ? buildReadinessCheck(match, true) : undefined;

  // Another pod may have the address of one that has ended, so that only keeps its probe.
  const isWanted = probe !== undefined && (pod?.phase !== "ended" || findCheck(instance, probe.id) !== undefined);
  return isWanted ? [...checks, probe] : checks;
}

/**
 * No check can tell that a container is down if another pod has its address, or if it is behind a proxy and has no HTTP or
 * gRPC probe. But its heartbeats have ended with it, and the next one brings the instance back.
 * @returns the ID of the instance's own TTL check
 */
export function findExpiredHeartbeat(match: Match): string | undefined {
  const { instance, pod, containers, hasOutlivedContainer } = match;
  if (!hasOutlivedContainer || pod === undefined) return undefined;
  if (hasFinished(pod)) return instance.heartbeatCheckId;
  if (pod.phase === "ended" || !hasExited(match) || !isBehindProxy(match)) return undefined;

  const hasToken = ({ tokens }: Container): boolean => matchesService(tokens.flat(), instance.service);
  const sidecars = pod.containers.filter(isRunning);
  const sentHeartbeats = containers.some(hasToken) && !sidecars.some(hasToken);
  const canBeProbed = containers.some(({ readinessCheck }) => readinessCheck && !("TCP" in readinessCheck));

  return sidecars.length > 0 && sentHeartbeats && !canBeProbed ? instance.heartbeatCheckId : undefined;
}

function hasExited({ pod, containers }: Match): boolean {
  return pod !== undefined && containers.every(({ state }) => state === "exited");
}

/** A mesh's proxy accepts connections for an exited container. Its name saves the wait for the port check's result. */
function isBehindProxy({ instance, pod }: Match): boolean {
  const isProxy = (container: Container): boolean => isRunning(container) && /proxy|envoy/.test(container.name);
  return pod?.containers.some(isProxy) === true || hasPassed(findPortCheck(instance));
}

/** Without a readiness probe, a container is ready as soon as it has started, before it listens. */
function isNew({ startedAt, isReady }: Container, now: number): boolean {
  return now - startedAt < recentMs && isReady !== true;
}

const isRestarting = (container: Container, now: number): boolean => container.exits > 0 && isNew(container, now);

export function needsPortCheck({ instance, pod, containers, isTcp, isInherited }: Match, now: number): boolean {
  const portCheck = findPortCheck(instance);
  if (pod === undefined) return !hasPassed(portCheck);
  if (pod.phase === "ended") return true;

  if (!isTcp) return false;
  if (containers.some((container) => !isRunning(container) || isRestarting(container, now))) return true;

  // Its last result may be from the previous pod at this address.
  if (portCheck && containers.some((container) => isNew(container, now))) return true;

  // The check stays until the instance serves again. If its port never opens, it may serve another protocol.
  const isWaiting = portCheck ? !hasPassed(portCheck) : isInherited;
  return isWaiting && containers.some((container) => !container.isReady && isStarting(container, now));
}

function isKnownToBeDown({ instance, pod, containers }: Match, now: number): boolean {
  if (isHidden(instance)) return true;
  if (pod === undefined) return false;
  if (pod.phase === "ended") return now - pod.endedAt < recentMs;

  return containers.every((container) => container.state === "exited" || isRestarting(container, now));
}
