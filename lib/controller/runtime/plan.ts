// The controller's decisions. They follow five rules:
//
// 1. It only subtracts (action.ts).
// 2. What it does undoes itself: the agent runs the checks that hide an instance (checks.ts).
// 3. Dead is a fact (facts.ts), and everything else is an opinion (opinions.ts).
// 4. It counts what callers get (substitutes.ts), and changes nothing without a leader (apply.ts).
// 5. An address is not an identity: it sees only the instances that are a pod's (match.ts).

import { Action, hidesAtOnce, InstanceAction } from "./action";
import { Check, findCheck } from "./checks";
import { findExpiredHeartbeat, hasJustDied, isGone, listChecksForFacts } from "./facts";
import { planGate } from "./gate";
import type { Match } from "./match";
import { judgeOpinions, Opinion } from "./opinions";
import type { Pod } from "./pod";
import type { Surroundings } from "./substitutes";

export interface NodeView {
  readonly pods: readonly Pod[];
  readonly matches: readonly Match[];
  /** If set, `matches` is from the last successful read. */
  readonly readError?: string | undefined;
}

/**
 * @param fallbackChecks from fallback-checks.ts
 * @returns the actions for each of `nodes`, in the order in which to apply them
 */
export function planActions(
  nodes: readonly NodeView[],
  surroundings: Surroundings,
  fallbackChecks: ReadonlyMap<Match, Check>,
  now: number,
): Action[][] {
  const allMatches = nodes.flatMap(({ matches }) => matches);
  const opinions = judgeOpinions(allMatches, surroundings, now);

  return nodes.map((node) => {
    const matches = node.readError === undefined ? node.matches : [];
    const changes = matches.flatMap((match) =>
      planInstance(match, opinions.get(match), fallbackChecks.get(match), now),
    );
    const gates = node.pods.flatMap((pod) => planGate(pod, matches, changes, now));

    // Hiding is urgent, and an instance must not be visible between one check and the next.
    const rank = (action: Action): number => (hidesAtOnce(action) ? 0 : action.type === "add-check" ? 1 : 2);
    return [...gates, ...changes].sort((a, b) => rank(a) - rank(b));
  });
}

function planInstance(
  match: Match,
  opinion: Opinion | undefined,
  fallback: Check | undefined,
  now: number,
): InstanceAction[] {
  // A dead instance always leaves. A deregistration can wait for a new pod's address, so it does not suffice.
  const heartbeat = findExpiredHeartbeat(match);
  const actions: InstanceAction[] = heartbeat ? [{ type: "expire-heartbeat", match, checkId: heartbeat }] : [];
  const isCertain = hasJustDied(match, now);
  if (isCertain || isGone(match)) actions.push({ type: "deregister", match, isCertain });
  if (isGone(match)) return actions;

  const facts = [...listChecksForFacts(match, now), ...(fallback ? [fallback] : [])];
  const wanted = opinion && opinion.verdict !== "show" ? [...facts, opinion.check] : facts;
  const obsolete = match.instance.addedChecks.filter((added) => !wanted.some(({ id }) => id === added.id));
  for (const check of facts) actions.push(...planCheck(match, check));
  // Its other checks go with it.
  if (isCertain) return actions;

  // One that may still serve leaves only while callers get another.
  if (opinion?.verdict === "hide") actions.push(...planCheck(match, opinion.check, opinion.substitute));

  for (const { id } of obsolete) {
    actions.push({ type: "remove-check", match, checkId: id, isNeededByCallers: id === opinion?.check.id });
  }
  return actions;
}

/** Adding a check again gives it the current token, with which its status reaches the catalog. */
function planCheck(match: Match, check: Check, substitute?: Pod): InstanceAction[] {
  const added = findCheck(match.instance, check.id);
  if (added && !added.isOutOfSync) return [];

  return [{ type: "add-check", match, check: { ...check, isPassing: (added ?? check).isPassing }, substitute }];
}
