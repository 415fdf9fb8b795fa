// The checks with which the controller hides an instance. The agent runs them, so the instance returns without the
// controller once it serves again. Only the check of a container that is about to stop cannot pass.

import { AddedCheck, checkPrefix, Instance } from "./instance";
import type { Container, Pod } from "./pod";
import type { CheckFields } from "./probe";

export interface Check {
  readonly id: string;
  /** Says why the instance is hidden. */
  readonly name: string;
  readonly notes: string;
  /** Until the agent first runs it. */
  readonly isPassing: boolean;
  readonly fields: CheckFields;
}

const describePod = ({ namespace, name }: Pod): string => `${namespace}/${name}`;

/** The ID has no pod, because the check stays in place if another pod gets the address. */
function getPortCheckId({ id, address, port }: Instance): string {
  return `${checkPrefix}port:${address}:${port}:${id}`;
}

export function findCheck({ addedChecks }: Instance, checkId: string): AddedCheck | undefined {
  return addedChecks.find(({ id }) => id === checkId);
}

export function findPortCheck(instance: Instance): AddedCheck | undefined {
  return instance.addedChecks.find(({ id }) => id === getPortCheckId(instance));
}

export const hasPassed = (check: AddedCheck | undefined): boolean => check?.isPassing === true && check.hasResult;

export const isHidden = ({ addedChecks }: Instance): boolean => addedChecks.some(({ isPassing }) => !isPassing);

export function isPortCheck(checkId: string): boolean {
  return checkId.startsWith(`${checkPrefix}port:`);
}

export function isFallbackCheck(checkId: string): boolean {
  return checkId.startsWith(`${checkPrefix}fallback:`);
}

export function isReadinessCheck(checkId: string): boolean {
  return checkId.startsWith(`${checkPrefix}readiness:`);
}

/** Without the API server, only the check of the instance's own port is known to hide nothing that serves. */
export function canRemoveUnconfirmed(instance: Instance, checkId: string): boolean {
  return checkId !== getPortCheckId(instance);
}

export function buildPortFields({ address, port }: Instance): CheckFields {
  return { TCP: `${address}:${port}`, Interval: "1s", Timeout: "1s" };
}

/** @param isCertain whether the instance is known to be down. Otherwise it stays until the agent finds its port closed. */
export function buildPortCheck(instance: Instance, pod: Pod | undefined, isCertain: boolean): Check {
  const hasPod = pod !== undefined && pod.phase !== "ended";
  return {
    id: getPortCheckId(instance),
    name: hasPod ? `A container of pod ${describePod(pod)} is down` : "The pod is gone",
    notes: `It passes when port ${instance.port} accepts connections.`,
    isPassing: !isCertain,
    fields: buildPortFields(instance),
  };
}

/** The port check for a pod that cannot be watched. It has its own ID, so that it is never taken for a reported crash. */
export function buildFallbackCheck(instance: Instance, pod: Pod): Check {
  return {
    id: `${checkPrefix}fallback:${pod.uid}:${instance.id}`,
    name: `Port ${instance.port} of pod ${describePod(pod)} accepts connections`,
    notes: "It is removed when the controller can watch the pod again.",
    isPassing: true,
    // A closed port refuses at once. A slow one may only be overloaded.
    fields: { ...buildPortFields(instance), Timeout: "30s" },
  };
}

export function buildStoppingCheck(instance: Instance, pod: Pod): Check {
  return {
    id: `${checkPrefix}terminating:${pod.uid}:${instance.id}`,
    name: `Pod ${describePod(pod)} is ${pod.phase === "live" ? "about to be updated" : "terminating"}`,
    notes: "It is removed when the container has stopped, or if callers have no other instance.",
    isPassing: false,
    fields: { TTL: "72h" },
  };
}

/**
 * Undefined if the container is ready or unknown, or if the agent cannot repeat its probe.
 * @param isCertain whether the probe is known to fail. Otherwise the instance stays until it fails for the agent.
 */
export function buildReadinessCheck(
  { instance, pod, containers }: { instance: Instance; pod: Pod | undefined; containers: readonly Container[] },
  isCertain: boolean,
): Check | undefined {
  const container = containers.length === 1 ? containers[0] : undefined;
  if (pod === undefined || container?.readinessCheck === undefined) return undefined;

  return {
    id: `${checkPrefix}readiness:${pod.uid}:${instance.id}`,
    name: `Container ${container.name} of pod ${describePod(pod)} fails its readiness probe`,
    notes: "It repeats the readiness probe, and passes when that does.",
    isPassing: !isCertain,
    fields: container.readinessCheck,
  };
}
