// What `status` checks, in the order of its report. collect.ts queries what the checks need.

import { formatMissingTokenWarning } from "../../lib/consul/acl/without-token";
import { formatDocsPath } from "../../lib/util/hints";
import type { Stack } from "../deployment/stack";
import { Finding, withRunbook } from "../report/finding";
import type { AddOnHealth } from "./add-ons/add-ons";
import { findAgentProblems } from "./cluster/agents";
import { estimateCreationTime, Expiration, findKeyProblems } from "./cluster/keys";
import { listMaintenanceToDos, MaintenanceMode } from "./cluster/maintenance-mode";
import { findPeerProblems, listPeersToConnect, PeerStatus } from "./cluster/peers";
import type { QueryResults } from "./cluster/query";
import type { RemovedNodes } from "./cluster/removed-nodes";
import { findReplicaProblems, ReplicaListing, ReplicaStatus } from "./cluster/replica";
import { findUnsyncedServiceProblems, listRotationToDos } from "./cluster/rotations";
import type { evaluateRunningConfig } from "./cluster/running-config";
import { listMissingPackages, listPendingReboots, ServersReport } from "./cluster/servers";
import { findSnapshotProblems, SnapshotStatus } from "./cluster/snapshots";

/** The servers' responses, and those of the other sources. None is optional, so that no caller can forget one. */
export interface Observations extends QueryResults {
  readonly replica: ReplicaListing | undefined;
  readonly rollout: AddOnHealth;
  readonly cache: AddOnHealth;
  readonly controller: AddOnHealth;
  readonly injection: AddOnHealth;
  readonly removedNodes: RemovedNodes;
  readonly orphanedAclObjects: readonly string[];
  /** Undefined without quorum. */
  readonly anonymousAccess: AddOnHealth | undefined;
  /** Undefined without quorum. */
  readonly maintenanceMode: MaintenanceMode | undefined;
  /** Undefined until the servers are repaired. */
  readonly agentCertificates: AddOnHealth | undefined;
  /** A line for each agent stack that could not be checked. */
  readonly unreadableStacks: readonly string[];
  /** The differences between the catalog and the pods, and the configuration that is hidden from applications. */
  readonly registrations: readonly string[];
}

/** The observations, and what evaluate.ts has derived from them. */
export interface Evidence {
  /** The stack that manages the servers. */
  readonly stack: Stack;
  /** The stack that the user named, which may have only agents. */
  readonly namedStack: Stack;
  readonly now: Date;
  readonly observed: Observations;
  readonly report: ServersReport;
  readonly runningConfig: ReturnType<typeof evaluateRunningConfig>;
  readonly leader: string | undefined;
  readonly keys: readonly Expiration[];
  readonly snapshots: SnapshotStatus | undefined;
  readonly replica: ReplicaStatus | undefined;
  readonly peers: readonly PeerStatus[];
  readonly agents: QueryResults["agents"];
}

/** @returns messages, each with the first step of its fix */
type Finder = (evidence: Evidence) => readonly string[];

/** Either all its problems have the same runbook, or each finding names its own. */
export type ProblemCheck =
  | { readonly runbook: string; readonly find: Finder }
  | { readonly diagnose: (evidence: Evidence) => readonly Finding[] };

/** Any finding of these makes the deployment unhealthy. */
export const problemChecks: readonly ProblemCheck[] = [
  // Lost data, or an unfinished restore (cli/snapshots/data-loss.ts)
  {
    diagnose: ({ observed }) => observed.dataProblems ?? [],
  },
  // Servers with different leaders or data (cluster/consistency.ts)
  {
    runbook: formatDocsPath("runbooks/quorum-lost.md#if-a-lost-server-returns"),
    find: ({ observed }) => observed.consistency?.conflicts ?? [],
  },
  // Quorum, and each server's boot, version, certificate, disks and units (cluster/servers.ts)
  {
    diagnose: ({ report }) => report.problems,
  },
  // Servers that cannot be compared (cluster/consistency.ts)
  {
    runbook: formatDocsPath("runbooks/server-down.md"),
    // A problem of the servers already explains why.
    find: ({ observed, report }) => (report.problems.length === 0 ? (observed.consistency?.failures ?? []) : []),
  },
  // An unfinished update of server pods (cluster/server-pods.ts)
  {
    runbook: formatDocsPath("runbooks/rollout-blocked.md"),
    find: ({ observed }) => observed.rollout.problems,
  },
  // Servers that run without a security setting (cluster/running-config.ts)
  {
    diagnose: ({ runningConfig }) => runningConfig.problems,
  },
  // What requests without a token may write (cluster/anonymous-access.ts)
  {
    runbook: formatDocsPath("runbooks/token-leaked.md#other-tokens"),
    find: ({ observed }) => observed.anonymousAccess?.problems ?? [],
  },
  // The expiry of the CA and the gossip key (cluster/keys.ts)
  {
    diagnose: ({ stack, keys }) => findKeyProblems(keys, stack.settings.certificates.warnDays),
  },
  // The age of the last snapshot (cluster/snapshots.ts)
  {
    runbook: formatDocsPath("runbooks/snapshots-failing.md"),
    // Its time is stored in Consul, and reading that needs a leader.
    find: ({ stack: { settings, outputs }, snapshots, report, now }) =>
      settings.backups && snapshots && report.quorum === "held"
        ? findSnapshotProblems(snapshots, settings.backups, estimateCreationTime(outputs), now)
        : [],
  },
  // The snapshots in the other region (cluster/replica.ts)
  {
    runbook: formatDocsPath("operations/multi-region.md"),
    find: ({ stack: { settings, outputs }, replica, now }) =>
      settings.backups && replica
        ? findReplicaProblems(replica, settings.backups, estimateCreationTime(outputs), now)
        : [],
  },
  // Peerings (cluster/peers.ts)
  {
    runbook: formatDocsPath("runbooks/peering-unhealthy.md"),
    find: ({ stack, peers, leader }) => findPeerProblems(stack, peers, leader !== undefined),
  },
  // Agents that are unreachable or outdated (cluster/agents.ts)
  {
    diagnose: ({ stack, namedStack, agents, observed, report }) =>
      withRunbook(
        report.quorum === "lost"
          ? formatDocsPath("runbooks/quorum-lost.md")
          : formatDocsPath("runbooks/agents-missing.md"),
        findAgentProblems(agents, stack.settings.version, namedStack, observed.removedNodes.names),
      ),
  },
  // Agents whose certificate the servers reject (cluster/agent-certificates.ts)
  {
    runbook: formatDocsPath("runbooks/restore-snapshot.md#renew-the-agents-certificates"),
    find: ({ observed }) => observed.agentCertificates?.problems ?? [],
  },
  // The node-local cache (add-ons/cache.ts)
  {
    runbook: formatDocsPath("runbooks/agents-missing.md#repair-the-node-local-cache"),
    find: ({ observed }) => observed.cache.problems,
  },
  // The controller (add-ons/controller.ts)
  {
    runbook: formatDocsPath("reference/controller.md#while-the-controller-is-down"),
    find: ({ observed }) => observed.controller.problems,
  },
  // The admission policies (add-ons/injection.ts)
  {
    runbook: formatDocsPath("operations/applications.md#the-label"),
    find: ({ observed }) => observed.injection.problems,
  },
  // Services that were registered with a revoked token (cluster/rotations.ts)
  {
    runbook: formatDocsPath("operations/rotate.md"),
    find: ({ observed }) => findUnsyncedServiceProblems(observed.unsynced),
  },
];

/** Pending work, and what could not be checked. These do not affect the health. */
export const toDoChecks: readonly Finder[] = [
  // Nodes and instances in maintenance mode (cluster/maintenance-mode.ts)
  ({ namedStack, observed: { maintenanceMode = [], servers } }) =>
    listMaintenanceToDos(
      maintenanceMode,
      servers.map(({ name }) => name),
      namedStack,
    ),
  // Peers that are not connected yet (cluster/peers.ts)
  ({ stack, peers }) => listPeersToConnect(stack, peers),
  // Unfinished rotations (cluster/rotations.ts)
  ({ stack, namedStack, observed }) => listRotationToDos([stack, namedStack], observed.unsynced),
  // What the comparison of the servers has left out (cluster/consistency.ts)
  ({ observed }) => observed.consistency?.omissions ?? [],
  // Security settings that a server does not report (cluster/running-config.ts)
  ({ runningConfig }) => runningConfig.omissions,
  // Agents whose certificate cannot be checked (cluster/agent-certificates.ts)
  ({ observed }) => observed.agentCertificates?.toDo ?? [],
  // The node-local cache (add-ons/cache.ts)
  ({ observed }) => observed.cache.toDo,
  // The controller (add-ons/controller.ts)
  ({ observed }) => observed.controller.toDo,
  // Agents whose node has been removed (cluster/removed-nodes.ts)
  ({ observed }) => observed.removedNodes.toDo,
  // Other permissions of requests without a token (cluster/anonymous-access.ts)
  ({ observed }) => observed.anonymousAccess?.toDo ?? [],
  // ACL objects whose stack cannot be found (cluster/orphaned-acl-objects.ts)
  ({ observed }) => observed.orphanedAclObjects,
  // The admission policies (add-ons/injection.ts)
  ({ observed }) => observed.injection.toDo,
  // Server pods that cannot be read (cluster/server-pods.ts)
  ({ observed }) => observed.rollout.toDo,
  // Packages that a server lacks (cluster/servers.ts)
  ({ observed }) => listMissingPackages(observed.servers),
  // Servers that need a reboot (cluster/servers.ts)
  ({ stack, report }) => listPendingReboots(report.servers, stack),
  // Services that still need a token during a migration
  listMissingTokens,
  // Agent stacks that cannot be read (add-ons/add-ons.ts)
  ({ observed }) => observed.unreadableStacks,
  // Applications that are missing from discovery, or wrongly registered (applications/query-registrations.ts), and
  // those that may not read their configuration (applications/hidden-folders.ts)
  ({ observed }) => observed.registrations,
];

function listMissingTokens({ stack, agents, observed }: Evidence): string[] {
  if (!stack.settings.migration || "problem" in agents) return [];

  const warnings = agents.withoutToken.length > 0 ? [formatMissingTokenWarning(agents.withoutToken)] : [];
  return [...warnings, ...(observed.tokenUncertainty ?? [])];
}
