// While it cannot watch pods, the controller learns of no crash. It then has the agents check the instances' ports, which
// notices one sooner than a heartbeat expires.

import { buildFallbackCheck, Check, findCheck, findPortCheck, hasPassed } from "./checks";
import { heartbeatMs } from "./instance";
import { listInstancePorts, Match } from "./match";
import { canReplace, Surroundings } from "./substitutes";

/** A watch that has only lost its connection, or its replica of the API server, resumes sooner. */
const delayMs = 3000;

/** What has been seen of a check that an instance has had. */
interface History {
  /** Whether the port is known to accept the node's connections while the instance serves. */
  readonly wasOpen: boolean;
  /** Since when the check has been failing while the instance's own TTL check has not. */
  readonly failingAloneSince: number | undefined;
}

export class FallbackChecks {
  /** By namespace. */
  private readonly unwatchedSince = new Map<string, number>();
  /** By the check's ID. It lasts until the watch resumes, so that a check that was removed is not added again. */
  private histories = new Map<string, History>();

  constructor(private readonly isWatching: Surroundings["isWatching"]) {}

  /** Call it for every plan. @returns the check of each instance that should have one */
  select(matches: readonly Match[], now: number): Map<Match, Check> {
    const selected = new Map<Match, Check>();
    const histories = new Map<string, History>();
    for (const namespace of this.unwatchedSince.keys()) {
      if (this.isWatching(namespace)) this.unwatchedSince.delete(namespace);
    }

    for (const match of matches) {
      const { instance, pod } = match;
      if (pod?.phase !== "live") continue;

      const isWatched = this.isWatching(pod.namespace);
      if (isWatched && instance.addedChecks.length === 0) continue;
      if (!isWatched && !this.unwatchedSince.has(pod.namespace)) this.unwatchedSince.set(pod.namespace, now);

      const check = buildFallbackCheck(instance, pod);
      const history = updateHistory(this.histories.get(check.id), match, check, now);
      if (history) histories.set(check.id, history);
      if (findPortCheck(instance)) continue;

      const isDue = now - (this.unwatchedSince.get(pod.namespace) ?? now) >= delayMs;
      const isWanted = history
        ? findCheck(instance, check.id) !== undefined && shouldKeep(history, isWatched, now)
        : isDue && canBenefit(match, matches);
      if (isWanted) selected.set(match, check);
    }

    this.histories = histories;
    return selected;
  }
}

/** @returns undefined if the instance has not had the check */
function updateHistory(last: History | undefined, match: Match, { id }: Check, now: number): History | undefined {
  const added = findCheck(match.instance, id);
  if (added === undefined) return last;

  const isProvenByKubelet = match.hasBeenReady && listInstancePorts(match).some(({ isProbed }) => isProbed);
  const isFailingAlone = !added.isPassing && match.instance.heartbeatCheckId !== undefined;
  return {
    wasOpen: last?.wasOpen === true || hasPassed(added) || isProvenByKubelet,
    failingAloneSince: isFailingAlone ? (last?.failingAloneSince ?? now) : undefined,
  };
}

/**
 * A failing check stays until the heartbeat has had time to expire, also if the watch resumes: the kubelet may not have
 * reported the crash yet. After that, the heartbeats evidently continue.
 */
function shouldKeep({ wasOpen, failingAloneSince }: History, isWatched: boolean, now: number): boolean {
  if (failingAloneSince === undefined) return !isWatched;
  return wasOpen && now - failingAloneSince < heartbeatMs;
}

/** The check also fails for a moment when its agent restarts, so callers need an instance on another node. */
function canBenefit(match: Match, matches: readonly Match[]): boolean {
  const isAlternative = ({ instance, pod }: Match): boolean =>
    instance.service === match.instance.service &&
    instance.ownStatus === "passing" &&
    pod?.phase === "live" &&
    pod.hostIp !== match.pod?.hostIp &&
    canReplace(match, instance.tags, pod);

  const hasHeartbeat = match.instance.heartbeatCheckId !== undefined;
  return hasHeartbeat && listInstancePorts(match).some(({ isTcp }) => isTcp) && matches.some(isAlternative);
}
