// Decides which agents to restart next. Kubernetes rolls the DaemonSet too, but it picks nodes at random and counts
// a NotReady node against maxUnavailable. See docs/contributing/assumptions/kubernetes.md, "DaemonSet rollouts".
import { isSafeToRestart, Placement } from "./placement";
import { AgentPod } from "./pod-status";

/** A node that should run an agent. */
export interface Agent {
  readonly node: string;
  readonly nodeReady: boolean;
  /** Whether the node is being removed from the cluster. */
  readonly leaving?: boolean;
  /** Whether the node joined the cluster during this rollout. */
  readonly joined: boolean;
  /** Undefined between the removal of one pod and the creation of the next. */
  readonly pod: AgentPod | undefined;
  /** The pod of an earlier revision that `pod` is to replace, during an update with `maxSurge`. */
  readonly previousPod?: AgentPod | undefined;
}

export interface RolloutState {
  /** The hash of the DaemonSet's current pod template. */
  readonly revision: string;
  readonly minReadySeconds: number;
  /** The DaemonSet's own limit, which its controller applies. */
  readonly maxUnavailable: number | string;
  readonly agents: readonly Agent[];
  /** How many more nodes should run an agent but have never had a pod. */
  readonly missingPods: number;
}

export interface PlanOptions {
  /** `updatePace.maxUnavailable`, if it is set. */
  readonly maxUnavailable: number | string | undefined;
  /** Nodes whose agents were failing before this update. */
  readonly alreadyBroken: ReadonlySet<string>;
  /** Undefined if Consul cannot be queried. */
  readonly placement: Placement | undefined;
}

export interface Plan {
  readonly updated: readonly Agent[];
  /** Available agents that run another revision. */
  readonly outdated: readonly Agent[];
  /** Unavailable agents that the rollout waits for. */
  readonly restarting: readonly Agent[];
  /** Unavailable agents that it does not wait for. */
  readonly skipped: readonly Agent[];
  /** The outdated agents whose pods to delete now. */
  readonly restart: readonly Agent[];
  readonly done: boolean;
}

const defaultWindowShare = 0.05;
/** At 16 s per node, this is about the smallest share that updates a cluster of any size in half an hour. */
const blindWindowShare = 0.02;
/** If more agents than this are failing, the cause is probably not on their nodes. */
const maxBrokenShare = 0.1;
/** How long the new pod on an already broken node has to become ready. Shorter than every timeout in deadlines.ts. */
const secondChanceSeconds = 45;
/** The time allowed from observing the pods to deleting some. */
const reactionSeconds = 3;

export function planRollout(state: RolloutState, options: PlanOptions): Plan {
  const skipped = state.agents.filter((agent) => isSkipped(agent, options.alreadyBroken));
  const active = state.agents.filter((agent) => !isSkipped(agent, options.alreadyBroken));
  const available = active.filter((agent) => isAvailable(agent, state));
  const updated = available.filter(({ pod }) => pod?.revision === state.revision);
  const outdated = available.filter(({ pod }) => pod?.revision !== state.revision);

  // An autoscaler may add nodes all the time. They matter only as long as the revision has not worked anywhere.
  const isCanaryPhase = updated.length === 0;
  const restarting = active.filter((agent) => !isAvailable(agent, state) && (isCanaryPhase || !agent.joined));

  const window = isCanaryPhase ? 1 : getWindow(state, options.maxUnavailable, options.placement !== undefined);
  const hasErrors = restarting.some(({ pod }) => pod?.phase === "error");
  const mayRestart = !isSurging(state) && !hasErrors && state.missingPods === 0 && isControllerBlocked(state);
  const restart = mayRestart ? selectAgents(outdated, restarting, window, options.placement) : [];
  if (isSurging(state)) restart.push(...findFinishedSurges(updated));
  if (isSurging(state) && outdated.length > 0) restart.push(...findStuckSurges(skipped));

  const done = outdated.length + restarting.length + state.missingPods === 0;
  return { updated, outdated, restarting, skipped, restart, done };
}

/** Whether Kubernetes starts each new pod before it stops the old one. Deleting a pod would defeat that. */
export function isSurging({ maxUnavailable }: RolloutState): boolean {
  return maxUnavailable === 0;
}

/**
 * The DaemonSet controller deletes these previous pods too, unless it misses the moment at which the new one becomes
 * available. It then does nothing until a pod changes.
 */
function findFinishedSurges(updated: readonly Agent[]): Agent[] {
  return updated.filter(({ previousPod }) => previousPod !== undefined).map(selectPreviousPod);
}

/** A node counts against `maxSurge` until its previous pod is deleted, so a few broken nodes would block all others. */
function findStuckSurges(skipped: readonly Agent[]): Agent[] {
  return skipped
    .filter(({ previousPod }) => previousPod !== undefined && previousPod.phase !== "ready")
    .map(selectPreviousPod);
}

function selectPreviousPod(agent: Agent): Agent {
  return { ...agent, pod: agent.previousPod };
}

/** How many agents may restart at once after the canary. */
export function getWindow(state: RolloutState, limit: number | string | undefined, hasPlacement: boolean): number {
  if (limit !== undefined) return resolveLimit(limit, state);

  const nodeCount = state.agents.length;
  return Math.max(1, Math.floor(nodeCount * (hasPlacement ? defaultWindowShare : blindWindowShare)));
}

/**
 * Finds the nodes whose agents fail for reasons of their own, because the same revision works on other nodes. A failed
 * canary is not among them.
 */
export function findBrokenNodes(state: RolloutState): string[] {
  const available = state.agents.filter((agent) => isAvailable(agent, state));
  const workingRevisions = new Set(available.map(({ pod }) => pod?.revision));

  const broken = state.agents.filter(({ nodeReady, pod }) => {
    if (!nodeReady || pod === undefined || pod.phase === "ready") return false;
    return pod.overdue || workingRevisions.has(pod.revision);
  });
  return broken.length <= Math.ceil(state.agents.length * maxBrokenShare) ? broken.map(({ node }) => node) : [];
}

/**
 * If there is nothing to roll out, finds the nodes whose agents have stopped being ready, for example in a network
 * partition. They must not fail an update that may be part of the repair.
 */
export function findLapsedNodes({ agents, revision }: RolloutState): string[] {
  const reachable = agents.filter(({ nodeReady }) => nodeReady);
  if (reachable.some(({ pod }) => pod?.revision !== revision)) return [];
  return reachable.filter(({ pod }) => pod?.phase === "unready" && pod.wasReady).map(({ node }) => node);
}

/**
 * Whether the DaemonSet controller has used up its budget and will not regain it within the next moments. Only then is
 * it safe to delete pods, because its choice and ours could together take out a service.
 */
function isControllerBlocked(state: RolloutState): boolean {
  const blockers = state.agents.filter(
    ({ pod }) => pod?.phase !== "ready" || pod.readySeconds + reactionSeconds < state.minReadySeconds,
  );
  return blockers.length >= resolveLimit(state.maxUnavailable, state);
}

function isSkipped({ node, nodeReady, pod }: Agent, alreadyBroken: ReadonlySet<string>): boolean {
  if (!nodeReady) return true;
  if (!alreadyBroken.has(node) || pod === undefined || pod.phase === "ready") return false;
  return pod.phase === "terminating" ? pod.overdue : pod.ageSeconds > secondChanceSeconds;
}

function isAvailable({ pod }: Agent, { minReadySeconds }: RolloutState): boolean {
  return pod?.phase === "ready" && pod.readySeconds >= minReadySeconds;
}

/** Rounds a percentage up, as Kubernetes does. */
function resolveLimit(limit: number | string, { agents, missingPods }: RolloutState): number {
  return typeof limit === "number" ? limit : Math.ceil((parseInt(limit) * (agents.length + missingPods)) / 100);
}

function selectAgents(
  outdated: readonly Agent[],
  restarting: readonly Agent[],
  window: number,
  placement: Placement = new Map(),
): Agent[] {
  const busyNodes = restarting.map(({ node }) => node);
  const selected: Agent[] = [];

  for (const agent of outdated) {
    if (busyNodes.length >= window) break;
    if (!isSafeToRestart(agent.node, busyNodes, placement)) continue;

    busyNodes.push(agent.node);
    selected.push(agent);
  }
  return selected;
}
