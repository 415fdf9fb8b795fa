import type { Stack } from "../deployment/stack";
import { Finding, withRunbook } from "../report/finding";
import { Evidence, Observations, problemChecks, ProblemCheck, toDoChecks } from "./checks";
import { Expiration, listKeys } from "./cluster/keys";
import type { MaintenanceMode } from "./cluster/maintenance-mode";
import type { PeerStatus } from "./cluster/peers";
import type { AgentSummary } from "./cluster/query";
import type { QuorumState } from "./cluster/quorum";
import { buildReplicaStatus, ReplicaStatus } from "./cluster/replica";
import { evaluateRunningConfig } from "./cluster/running-config";
import { evaluateServers, ServerStatus } from "./cluster/servers";
import { buildSnapshotStatus, SnapshotStatus } from "./cluster/snapshots";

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
  /** The nodes and instances in maintenance mode. Undefined without quorum. */
  readonly maintenanceMode?: MaintenanceMode | undefined;
}

/**
 * Runs every check. Pure.
 * @param stack the stack that manages the servers
 * @param now when the last response arrived
 * @param namedStack the stack that the user named, which may have only agents
 */
export function evaluateHealth(
  stack: Stack,
  observed: Observations,
  now: Date,
  namedStack: Stack = stack,
): { status: Status; findings: Finding[] } {
  const { migration, datacenter, version, backups } = stack.settings;

  const report = evaluateServers(stack, observed.servers, now);
  const { servers, quorum, voters } = report;
  const leader = servers.find(({ role }) => role === "leader")?.name;
  const runningConfig = evaluateRunningConfig(stack, observed.servers);
  const keys = listKeys(stack.outputs, now);
  const snapshots = backups && buildSnapshotStatus(backups, observed.servers, now);
  const replica = observed.replica && buildReplicaStatus(observed.replica, now);
  const { peers = [] } = observed;

  // During a migration, instances can still be deregistered without a token, so none is orphaned.
  const agents = migration && !("problem" in observed.agents) ? { ...observed.agents, abandoned: [] } : observed.agents;

  const evidence = {
    stack,
    namedStack,
    now,
    observed,
    report,
    runningConfig,
    leader,
    keys,
    snapshots,
    replica,
    peers,
    agents,
  };
  const problems = problemChecks.flatMap((check) => findProblems(check, evidence));
  const toDo = toDoChecks.flatMap((find) => find(evidence));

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
    split: (observed.consistency?.conflicts ?? []).length > 0,
    voters,
    servers,
    keys,
    snapshots,
    ...(replica && { replica }),
    ...(peers.length > 0 && { peers }),
    agents,
    maintenanceMode: observed.maintenanceMode,
  };
  return { status, findings: problems };
}

function findProblems(check: ProblemCheck, evidence: Evidence): readonly Finding[] {
  return "runbook" in check ? withRunbook(check.runbook, check.find(evidence)) : check.diagnose(evidence);
}
