// The readiness gate. Only an in-place update closes an open one, so no outage makes a ready pod unready.

import { matchesService } from "../../consul/service-patterns";
import type { GateAction, InstanceAction } from "./action";
import { hasPassed } from "./checks";
import { heartbeatMs } from "./instance";
import type { Match } from "./match";
import { isRunning, Pod } from "./pod";

export function isWaitingAtGate({ gate, phase }: Pod): boolean {
  return phase === "live" && (gate === "unset" || gate === "closed");
}

/** @param changes those that are planned for `matches` */
export function planGate(
  pod: Pod,
  matches: readonly Match[],
  changes: readonly InstanceAction[],
  now: number,
): GateAction[] {
  // Such a pod is unready already.
  if (pod.phase === "live" && pod.isUpdatingInPlace) return pod.gate === "open" ? [{ type: "close-gate", pod }] : [];
  if (!isWaitingAtGate(pod)) return [];

  const isAboutToBeHidden = (match: Match): boolean =>
    changes.some((action) => action.type === "add-check" && action.match === match);
  const passing = matches
    .filter((match) => match.pod === pod && isPassing(match, now) && !isAboutToBeHidden(match))
    .map(({ instance }) => instance.service);

  const tokens = pod.containers.flatMap((container) => container.tokens).filter(({ length }) => length > 0);
  const isEachTokenUsed = tokens.every((services) => passing.some((service) => matchesService(services, service)));
  if (passing.length > 0 && isEachTokenUsed) return [{ type: "open-gate", pod }];

  return pod.gate === "unset" && pod.containers.every(isRunning) ? [{ type: "close-gate", pod }] : [];
}

function isPassing(match: Match, now: number): boolean {
  const { instance, containers } = match;
  if (!containers.some(isRunning) || mayHaveOldHeartbeat(match, now)) return false;

  return instance.ownStatus === "passing" && instance.addedChecks.every(hasPassed);
}

/** The last heartbeat of the previous container says nothing about this one. */
function mayHaveOldHeartbeat({ containers, hasOutlivedContainer }: Match, now: number): boolean {
  const isRecent = containers.some(({ startedAt }) => now - startedAt < heartbeatMs);
  return hasOutlivedContainer && isRecent;
}
