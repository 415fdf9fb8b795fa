import { formatMissingTokenWarning } from "../../lib/consul/acl/without-token";
import { formatDocsPath } from "../../lib/util/hints";
import type { Stack } from "../deployment/stack";
import { Finding, withRunbook } from "../report/finding";
import type { AddOnHealth } from "./add-ons";
import { findAgentProblems } from "./agents";
import { estimateCreationTime, Expiration, findKeyProblems, listKeys } from "./keys";
import { findPeerProblems, listPeersToConnect, PeerStatus } from "./peers";
import { AgentSummary, QueryResults } from "./query";
import type { QuorumState } from "./quorum";
import type { RemovedNodes } from "./removed-nodes";
import { buildReplicaStatus, findReplicaProblems, ReplicaListing, ReplicaStatus } from "./replica";
import { findUnsyncedServiceProblems, listRotationToDos } from "./rotations";
import { evaluateRunningConfig } from "./running-config";
import { evaluateServers, listMissingPackages, listPendingReboots, ServerStatus } from "./servers";
import { buildSnapshotStatus, findSnapshotProblems, SnapshotStatus } from "./snapshots";

// `status --json` prints the interface below, so its field names are part of the public API.

/** The health of a deployment. */
export interface Status {
  readonly stack: string;
  /** The stack that manages the servers, if that is another one. */
  readonly serversStack?: string;
  /** Name of the `ConsulCluster`, if the stack runs a user's own Pulumi program. */
  readonly component?: string;
  readonly datacenter: string;
  readonly ok: boolean;
  /** Each problem with its fix. */
  readonly problems: readonly string[];
  /** For each of `problems`, in the same order, the path of its runbook. */
  readonly runbooks: readonly string[];
  /** Pending work that does not affect health, such as services that still need a token, or a peer to connect. */
  readonly toDo: readonly string[];
  /** The desired Consul version. */
  readonly version: string;
  readonly leader: string | undefined;
  readonly quorum: QuorumState;
  /** Whether the servers have several leaders or Raft configurations, or different data. */
  readonly split: boolean;
  /** 0 if no leader reports them. */
  readonly voters: number;
  readonly servers: readonly ServerStatus[];
  /** The CAs and the gossip key. */
  readonly keys: readonly Expiration[];
  /** Undefined if backups are not configured. */
  readonly snapshots: SnapshotStatus | undefined;
  /** Undefined unless consul:backups.replica is set. */
  readonly replica?: ReplicaStatus | undefined;
  /** Undefined unless consul:peers has an entry. */
  readonly peers?: readonly PeerStatus[] | undefined;
  readonly agents: AgentSummary | { readonly problem: string };
}

/**
 * Evaluates the health of a deployment. Pure.
 * @param stack the stack that manages the servers
 * @param now when the last response arrived
 * @param namedStack the stack that the user named, which may have only agents
 */
export function evaluateHealth(
  stack: Stack,
  results: QueryResults & {
    readonly replica?: ReplicaListing | undefined;
    readonly cache?: AddOnHealth;
    readonly controller?: AddOnHealth;
    readonly injection?: AddOnHealth;
    readonly rollout?: AddOnHealth;
    readonly removedNodes?: RemovedNodes;
  },
  now: Date,
  namedStack: Stack = stack,
): { status: Status; findings: Finding[] } {
  const { outputs } = stack;
  const { migration, certificates, datacenter, version, backups } = stack.settings;

  const { servers, quorum, voters, problems: serverProblems } = evaluateServers(stack, results.servers, now);
  const runningConfig = evaluateRunningConfig(stack, results.servers);
  const keys = listKeys(outputs, now);
  const snapshots = backups && buildSnapshotStatus(backups, results.servers, now);
  const replica = results.replica && buildReplicaStatus(results.replica, now);

  const leader = servers.find(({ role }) => role === "leader")?.name;
  const { peers = [] } = results;
  const { conflicts = [], failures = [], omissions = [] } = results.consistency ?? {};

  let { agents } = results;
  const toDo = listPeersToConnect(stack, peers);
  toDo.push(...listRotationToDos([stack, namedStack], results.unsynced), ...omissions, ...runningConfig.omissions);
  toDo.push(...(results.cache?.toDo ?? []), ...(results.controller?.toDo ?? []), ...(results.removedNodes?.toDo ?? []));
  toDo.push(
    ...(results.injection?.toDo ?? []),
    ...(results.rollout?.toDo ?? []),
    ...listMissingPackages(results.servers),
  );
  toDo.push(...listPendingReboots(servers, stack));
  if (migration && !("problem" in agents)) {
    // During a migration, instances can still be deregistered without a token, so none is orphaned.
    agents = { ...agents, abandoned: [] };
    if (agents.withoutToken.length > 0) toDo.push(formatMissingTokenWarning(agents.withoutToken));
    toDo.push(...(results.tokenUncertainty ?? []));
  }

  // The time of the last snapshot is stored in Consul, and reading it needs a leader.
  const snapshotProblems =
    backups && snapshots && quorum === "held"
      ? findSnapshotProblems(snapshots, backups, estimateCreationTime(outputs), now)
      : [];
  const replicaProblems =
    backups && replica ? findReplicaProblems(replica, backups, estimateCreationTime(outputs), now) : [];
  const agentsRunbook =
    quorum === "lost" ? formatDocsPath("runbooks/quorum-lost.md") : formatDocsPath("runbooks/agents-missing.md");
  const problems = [
    ...(results.dataProblems ?? []),
    ...withRunbook(formatDocsPath("runbooks/quorum-lost.md#if-a-lost-server-returns"), conflicts),
    ...serverProblems,
    // A problem of the servers already explains why they cannot be compared.
    ...withRunbook(formatDocsPath("runbooks/server-down.md"), serverProblems.length === 0 ? failures : []),
    ...withRunbook(formatDocsPath("runbooks/rollout-blocked.md"), results.rollout?.problems ?? []),
    ...runningConfig.problems,
    ...findKeyProblems(keys, certificates.warnDays),
    ...withRunbook(formatDocsPath("runbooks/snapshots-failing.md"), snapshotProblems),
    ...withRunbook(formatDocsPath("operations/multi-region.md"), replicaProblems),
    ...withRunbook(
      formatDocsPath("runbooks/peering-unhealthy.md"),
      findPeerProblems(stack, peers, leader !== undefined),
    ),
    ...withRunbook(agentsRunbook, findAgentProblems(agents, version, namedStack, results.removedNodes?.names)),
    ...withRunbook(
      formatDocsPath("runbooks/agents-missing.md#repair-the-node-local-cache"),
      results.cache?.problems ?? [],
    ),
    ...withRunbook(
      formatDocsPath("reference/controller.md#while-the-controller-is-down"),
      results.controller?.problems ?? [],
    ),
    ...withRunbook(formatDocsPath("reference/injection.md"), results.injection?.problems ?? []),
    ...withRunbook(formatDocsPath("operations/rotate.md"), findUnsyncedServiceProblems(results.unsynced)),
  ];

  const status: Status = {
    stack: namedStack.name,
    ...(namedStack === stack ? {} : { serversStack: stack.name }),
    ...(namedStack.component === undefined ? {} : { component: namedStack.component }),
    datacenter,
    ok: problems.length === 0,
    problems: problems.map(({ message }) => message),
    runbooks: problems.map(({ docs = "" }) => docs),
    toDo,
    version,
    leader,
    quorum,
    split: conflicts.length > 0,
    voters,
    servers,
    keys,
    snapshots,
    ...(replica && { replica }),
    ...(peers.length > 0 && { peers }),
    agents,
  };
  return { status, findings: problems };
}
