// Finds the substitute for an instance: another one that serves, and that its callers can use instead.

import { Catalog, CatalogEntry, getEntryKey } from "./catalog";
import { findPortCheck, hasPassed, isHidden } from "./checks";
import { needsPortCheck } from "./facts";
import { isStopping, Match } from "./match";
import { isRunning, Pod } from "./pod";

/** What an instance's own node does not show. The `observe` functions return undefined until they have a response. */
export interface Surroundings {
  readonly observeCatalog: (service: string) => Catalog | undefined;
  /** Whether the agent responds. Gossip takes several seconds longer to notice a lost node. */
  readonly observeAgent: (ip: string) => boolean | undefined;
  /** Whether a change of a pod in this namespace would be noticed. */
  readonly isWatching: (namespace: string) => boolean;
  /** Whether the node has an agent or an application of this stack. */
  readonly isOwnNode: (ip: string) => boolean;
}

/** More than one, so that the loss of a node does not leave the answer open. */
const observedSubstitutes = 3;

/**
 * In order of preference. A substitute that is deleted next voids every action that was planned with it, and among
 * similar pods, a ReplicaSet deletes the one with the highest UID last.
 */
export function listReady(matches: readonly Match[], surroundings: Surroundings, now: number): Match[] {
  const getUid = ({ pod }: Match): string => pod?.uid ?? "";
  return matches.filter((match) => isReady(match, surroundings, now)).sort((a, b) => (getUid(a) > getUid(b) ? -1 : 1));
}

/** Whether Kubernetes and the instance's agent both report that it serves. */
function isReady(match: Match, { isWatching }: Surroundings, now: number): boolean {
  const { instance, pod, containers } = match;
  if (pod?.phase !== "live" || !isWatching(pod.namespace)) return false;
  if (pod.isNotReady || isStopping(match, now)) return false;
  if (containers.some((container) => !isRunning(container) || container.isReady === false)) return false;
  if (needsPortCheck(match, now) && !hasPassed(findPortCheck(instance))) return false;

  return instance.ownStatus === "passing" && !isHidden(instance);
}

export function findEntry({ instance, pod }: Match, { observeCatalog }: Surroundings): CatalogEntry | undefined {
  const entry = observeCatalog(instance.service)?.get(getEntryKey(pod?.hostIp ?? "", instance.id));
  return entry?.address === instance.address ? entry : undefined;
}

/** Tags can mark a role, such as `primary`. But clients also put the version, the process ID or the time there. */
export function canReplace(
  { instance, pod, hasBeenReady }: Match,
  otherTags: readonly string[],
  otherPod?: Pod,
): boolean {
  const isSameWorkload = pod?.statelessWorkload !== undefined && pod.statelessWorkload === otherPod?.statelessWorkload;
  return isSameWorkload || !hasBeenReady || instance.tags.every((tag) => otherTags.includes(tag));
}

/** @param ready the ready instances of the same service */
export function findSubstitute(
  match: Match,
  ready: readonly Match[],
  surroundings: Surroundings,
  now: number,
): { readonly pod: Pod | undefined } | "none" | "pending" {
  // Nothing shows whether an instance on a VM or in another cluster is overloaded too, so it replaces no unready one.
  const acceptsExternal = isStopping(match, now);
  if (!acceptsExternal && !ready.some(({ instance, pod }) => canReplace(match, instance.tags, pod))) return "none";

  const catalog = surroundings.observeCatalog(match.instance.service);
  if (catalog === undefined) return "pending";

  const isFound = (entry: CatalogEntry | undefined, pod?: Pod): boolean =>
    entry?.isPassing === true && canReplace(match, entry.tags, pod);
  const pods: Pod[] = [];
  for (const other of ready) {
    if (pods.length === observedSubstitutes) break;
    if (other.pod === undefined || !isFound(findEntry(other, surroundings), other.pod)) continue;
    if (surroundings.observeAgent(other.pod.hostIp) !== false) pods.push(other.pod);
  }

  const pod = pods.find(({ hostIp }) => surroundings.observeAgent(hostIp));
  if (pod) return { pod };
  if (pods.length > 0) return "pending";

  const isExternal = (entry: CatalogEntry): boolean => isFound(entry) && !surroundings.isOwnNode(entry.nodeIp);
  return acceptsExternal && [...catalog.values()].some(isExternal) ? { pod: undefined } : "none";
}
