// A container that is unready or about to stop may still serve. So it is hidden only while callers get a substitute.

import { buildReadinessCheck, buildStoppingCheck, Check, findCheck, findPortCheck, isHidden } from "./checks";
import { isStopping, isUnready, Match } from "./match";
import { isRunning, Pod } from "./pod";
import { findEntry, findSubstitute, listReady, Surroundings } from "./substitutes";

export interface Opinion {
  readonly check: Check;
  /** While it is `pending`, the instance stays as it is. */
  readonly verdict: "hide" | "show" | "pending";
  readonly substitute?: Pod | undefined;
}

/** @returns an entry for each instance that there is a reason to hide */
export function judgeOpinions(matches: readonly Match[], surroundings: Surroundings, now: number): Map<Match, Opinion> {
  const services = new Map<string, Match[]>();
  for (const match of matches) if (buildCheck(match, now)) services.set(match.instance.service, []);
  for (const match of matches) services.get(match.instance.service)?.push(match);

  return new Map([...services.values()].flatMap((replicas) => [...judgeService(replicas, surroundings, now)]));
}

function buildCheck(match: Match, now: number): Check | undefined {
  const { instance, pod, hasBeenReady } = match;
  if (pod && isStopping(match, now)) return buildStoppingCheck(instance, pod);

  // A container that has not been ready yet may only be waiting for its first probe.
  return isUnready(match) ? buildReadinessCheck(match, hasBeenReady || isHidden(instance)) : undefined;
}

function judgeService(replicas: readonly Match[], surroundings: Surroundings, now: number): Map<Match, Opinion> {
  const ready = listReady(replicas, surroundings, now);
  const opinions = new Map<Match, Opinion>();

  for (const match of replicas) {
    const check = buildCheck(match, now);
    if (check === undefined) continue;

    const found = findSubstitute(match, ready, surroundings, now);
    if (found === "none") opinions.set(match, { check, verdict: "show" });
    else if (found === "pending") opinions.set(match, { check, verdict: "pending" });
    else opinions.set(match, { check, verdict: "hide", substitute: found.pod });
  }

  const warm = replicas.filter((match) => (match.hasBeenReady || !isUnready(match)) && !isStopping(match, now));
  return new Map([...opinions, ...limitToHalf(warm, opinions, surroundings)]);
}

/**
 * Overload makes replicas unready that still serve, and hiding them overloads the rest. So at most half are hidden.
 * @param warm the replicas that have been ready. Of those, only the ones that callers would get are counted.
 * @returns the opinions that this overrules
 */
function limitToHalf(
  warm: readonly Match[],
  opinions: ReadonlyMap<Match, Opinion>,
  surroundings: Surroundings,
): [Match, Opinion][] {
  const candidates = warm.flatMap((match): Candidate[] => {
    const opinion = opinions.get(match);
    return opinion?.verdict === "hide" ? [{ match, check: opinion.check }] : [];
  });
  if (candidates.length === 0) return [];

  const counted = new Set(warm.filter((match) => wouldBeFound(match, surroundings)));
  const eligible = candidates.filter(({ match }) => counted.has(match)).sort(compareCandidates);
  const hidden = new Set(eligible.slice(0, Math.floor(counted.size / 2)));

  return candidates
    .filter((candidate) => !hidden.has(candidate))
    .map(({ match, check }) => [match, { check, verdict: "show" }]);
}

function wouldBeFound(match: Match, surroundings: Surroundings): boolean {
  const { instance, pod, containers } = match;
  const isUp = pod?.phase === "live" && containers.some(isRunning) && findPortCheck(instance)?.isPassing !== false;
  return isUp && findEntry(match, surroundings)?.isCriticalByItself === false;
}

interface Candidate {
  readonly match: Match;
  readonly check: Check;
}

/** Those that are already hidden stay hidden. Every copy of the controller arrives at the same order. */
function compareCandidates(a: Candidate, b: Candidate): number {
  const rank = ({ match, check }: Candidate): number => (findCheck(match.instance, check.id) ? 0 : 1);
  return rank(a) - rank(b) || (a.check.id < b.check.id ? -1 : 1);
}
