// From 1.19, an agent leaves it to the servers to filter unhealthy instances out of an answer. Older servers ignore that
// part of the request (docs/contributing/assumptions/consul.md#versions).

import { formatDocsPath } from "../../util/hints";
import { isRunningStatus } from "../members";
import { filtersHealthOnServers } from "./releases";

/** An entry of `/v1/agent/members`. */
export interface VersionedMember {
  readonly Name: string;
  readonly Status: number;
  /** `build` looks like 1.22.6:abcdef or 1.22.6+ent:abcdef. */
  readonly Tags: { readonly role?: string; readonly build?: string };
}

export const upgradeOrderHint = `Upgrade the servers before the agents (${formatDocsPath("operations/existing-servers.md#upgrade-consul")})`;

/** @returns the version of each running member that has the role, by name */
export function listVersions(members: readonly VersionedMember[], role: "consul" | "node"): Map<string, string> {
  const running = members.filter(({ Status, Tags }) => Tags.role === role && isRunningStatus(Status));
  return new Map(running.map(({ Name, Tags }) => [Name, Tags.build?.split(":")[0] ?? "unknown"]));
}

/** Why agents of this version return unhealthy instances in this cluster. Undefined if they do not. */
export function findUnfilteredAnswers(agentVersion: string, members: readonly VersionedMember[]): string | undefined {
  const outdated = [...listVersions(members, "consul")].filter(([, version]) => !filtersHealthOnServers(version));
  if (outdated.length === 0 || !filtersHealthOnServers(agentVersion)) return undefined;

  const servers = outdated.map(([name, version]) => `${name} (${version})`).join(", ");
  return `agents of Consul ${agentVersion} return dead and drained instances from servers before 1.19: ${servers}`;
}
