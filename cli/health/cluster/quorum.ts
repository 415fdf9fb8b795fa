import { Blocker, getSamples, Sample } from "../../../lib/consul/quorum";
import type { Stack } from "../../deployment/stack";
import type { QueriedServer } from "./query";

/** "unknown" if no leader is visible, but the servers that cannot be queried could have one. */
export type QuorumState = "held" | "lost" | "unknown";

/** @param sample the latest one that has the leader's view of the cluster, if any */
export function getQuorumState(
  servers: readonly QueriedServer[],
  sample: Sample | undefined,
  { migration }: Stack["settings"],
): QuorumState {
  // A leader keeps responding for a moment after it has lost its majority.
  const voters = sample?.raft?.Servers.filter(({ Voter }) => Voter) ?? [];
  if (voters.length > 0) {
    const down = servers.filter((server) => isDown(server) && voters.some(({ Node }) => Node === server.name));
    return down.length * 2 >= voters.length ? "lost" : "held";
  }

  // Legacy servers vote too, and are not among these.
  const isMajority = (count: number): boolean => count * 2 > servers.length;
  if (migration === undefined && !isMajority(servers.filter((server) => !isDown(server)).length)) return "lost";

  // One sample without a leader may be an election.
  if (servers.some(({ view }) => getSamples(view).some(({ leader }) => leader))) return "held";

  const unqueried = servers.filter((server) => !isDown(server) && getSamples(server.view).length === 0);
  return isMajority(unqueried.length) ? "unknown" : "lost";
}

/**
 * Replaces the blockers of followers that cannot connect to their leader. The leader can still replicate to them, so
 * the gate sees only that their requests time out.
 */
export function explainUnreachableLeader(
  reasons: readonly Blocker[],
  servers: readonly QueriedServer[],
): readonly Blocker[] {
  const followers = servers.filter(cannotForward).map(({ name }) => name);
  const others = reasons.filter(({ server }) => !followers.includes(server));
  const leader = servers.find(({ view }) => getSamples(view).at(-1)?.self?.state === "Leader");
  const address = getSamples(servers.find(cannotForward)?.view).at(-1)?.leader;
  if (others.length === reasons.length || !address) return reasons;

  const blocker = {
    server: leader?.name ?? `the server at ${address}`,
    message: `is the leader, but ${followers.join(", ")} cannot reach it, so writes through them fail`,
    hint: "check that the security group and the firewalls allow ports 8300 and 8301 to it",
  };

  // Followers name a leader that has stopped until their next election.
  const mayHaveStopped = leader === undefined && servers.some(isDown);
  if (!mayHaveStopped) return [blocker, ...others];

  return [...others, { ...blocker, hint: `if it has stopped, wait for the next election. Otherwise ${blocker.hint}` }];
}

/** Whether a server follows a leader in every sample, and no request that it passes to that leader succeeds. */
export function cannotForward({ view }: QueriedServer): boolean {
  const samples = getSamples(view);
  const isStranded = ({ leader, self, raft }: Sample) => Boolean(leader) && self?.state === "Follower" && raft === null;
  return samples.length > 0 && samples.every(isStranded);
}

function isDown({ host, view }: QueriedServer): boolean {
  return host.status !== "Running" || getSamples(view).at(-1)?.leader === null;
}
