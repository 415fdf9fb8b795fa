// What the last update has applied to Consul, according to the inputs of a Grants resource in the state.

import { isDeepStrictEqual } from "util";
import type { AclListEntry } from "../consul/acl/ownership";
import { ClusterState, getName, listStored } from "../state/cluster-state";
import { getAgentsAccessName } from "../state/resource-names";
import type { ServerIdentity } from "./stack-ids";

/** Whether the applications' tokens were last applied to these servers. Then the agents have joined them before. */
export function hasAppliedTo(state: ClusterState | undefined, servers: ServerIdentity | undefined): boolean {
  const applied = state && listStored(state, "Grants", "access-")[0]?.inputs?.servers;
  return applied !== undefined && isDeepStrictEqual(applied, servers);
}

/** The accessor IDs that the named Grants resource has applied. Undefined if the state does not tell. */
export function readAppliedTokens(state: ClusterState, grantsName: string): Set<string | undefined> | undefined {
  const isForAgents = grantsName.startsWith(getAgentsAccessName(state.name));
  const own = isForAgents ? { ...state, resources: state.agentsAccess ?? [] } : state;
  const stored = listStored(own, "Grants").find((resource) => getName(resource) === grantsName);
  // Releases up to 0.10.0 applied tokens with a Job, which does not record them.
  const isNew = stored === undefined && listStored(own, "Job").length === 0;
  const applied = isNew ? [] : stored?.inputs?.grants;
  return Array.isArray(applied) ? new Set((applied as AclListEntry[]).map(({ AccessorID }) => AccessorID)) : undefined;
}
