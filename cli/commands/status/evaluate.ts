import { formatMissingTokenWarning } from "../../../lib/consul/without-token";
import type { Stack } from "../../deployment/stack";
import { adaptInvocations } from "../../framework/output";
import { findAgentProblems } from "./agents";
import { estimateCreationTime, Expiration, findKeyProblems, listKeys } from "./keys";
import { AgentSummary, QueryResults } from "./query";
import { evaluateServers, ServerStatus } from "./servers";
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
  /** Pending work that does not affect health: during a migration, the services that still need a token. */
  readonly toDo: readonly string[];
  /** The desired Consul version. */
  readonly version: string;
  readonly leader: string | undefined;
  readonly voters: number;
  readonly servers: readonly ServerStatus[];
  /** The CAs and the gossip key. */
  readonly keys: readonly Expiration[];
  /** Undefined if backups are not configured. */
  readonly snapshots: SnapshotStatus | undefined;
  readonly agents: AgentSummary | { readonly problem: string };
}

/**
 * Evaluates the health of a deployment. Pure.
 * @param stack the stack that manages the servers
 * @param now when the last response arrived
 * @param namedStack the stack that the user named, which may have only agents
 */
export function evaluateStatus(stack: Stack, results: QueryResults, now: Date, namedStack: Stack = stack): Status {
  const { outputs } = stack;
  const { migration, certificates, datacenter, version, backups } = stack.settings;

  const { servers, voters, problems: serverProblems } = evaluateServers(stack, results.servers, now);
  const keys = listKeys(outputs, now);
  const snapshots = backups && buildSnapshotStatus(backups, results.servers, now);

  let { agents } = results;
  const toDo: string[] = [];
  if (migration && !("problem" in agents)) {
    // During a migration, instances can still be deregistered without a token, so none is orphaned.
    agents = { ...agents, abandoned: [] };
    if (agents.withoutToken.length > 0) toDo.push(formatMissingTokenWarning(agents.withoutToken));
    toDo.push(...(results.tokenUncertainty ?? []));
  }

  const problems = [
    ...(results.dataProblems ?? []),
    ...serverProblems,
    ...findKeyProblems(keys, certificates.warnDays),
    ...(backups && snapshots ? findSnapshotProblems(snapshots, backups, estimateCreationTime(outputs), now) : []),
    ...findAgentProblems(agents, version, namedStack),
  ];

  return {
    stack: namedStack.name,
    ...(namedStack === stack ? {} : { serversStack: stack.name }),
    ...(namedStack.component === undefined ? {} : { component: namedStack.component }),
    datacenter,
    ok: problems.length === 0,
    problems: problems.map(adaptInvocations),
    toDo,
    version,
    leader: servers.find(({ role }) => role === "leader")?.name,
    voters,
    servers,
    keys,
    snapshots,
    agents,
  };
}
