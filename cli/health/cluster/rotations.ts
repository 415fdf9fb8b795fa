// What a rotation can leave behind: old credentials that are still valid, services that were registered with a revoked
// token, and an outdated stack file.

import { formatCommand, formatDocsPath } from "../../../lib/util/hints";
import { CommandResult, Host, runOnHost, Transport } from "../../../lib/transport/transport";
import { describeReverts, findReverts, getGenerations, listUnfinishedRotations } from "../../deployment/generations";
import { formatStackOptions } from "../../deployment/hints";
import type { Stack } from "../../deployment/stack";
import { targetGenerationsKey } from "../../project/stack-file";

/** Instances that are registered with a node but are not in the catalog, so that no lookup returns them. */
export interface UnsyncedServices {
  /** Such as "web on agent-1". */
  readonly instances: readonly string[];
  /** Why the list may be incomplete. */
  readonly gaps: readonly string[];
}

/**
 * A node syncs a service with the token that registered it. An application registers again with its new token, but
 * nothing does that for a service that an operator registered with an earlier management token.
 * @param hosts the servers that respond. The first one also queries the agents.
 * @returns undefined if the management token has never been rotated
 */
export async function queryUnsyncedServices(
  { settings, generations }: Stack,
  transport: Pick<Transport, "run">,
  hosts: readonly Host[],
): Promise<UnsyncedServices | undefined> {
  const generation = generations?.managementToken?.generation ?? settings.tokens.managementGeneration;
  if (generation === 1) return undefined;

  const results = await Promise.all(
    hosts.map(async (host, index) => {
      const args = index === 0 ? [host.name, "agents"] : [host.name];
      return parseResult(
        host,
        await runOnHost(transport, host, [{ script: "remote/consul/unsynced-services.sh", args }]),
      );
    }),
  );
  return { instances: results.flatMap(({ instances }) => instances).sort(), gaps: results.flatMap(({ gaps }) => gaps) };
}

function parseResult({ name }: Host, result: CommandResult): UnsyncedServices {
  if ("problem" in result) return { instances: [], gaps: [`${name}: ${result.problem}`] };

  const instances = [...result.output.matchAll(/^unsynced (\S+) (.+)$/gm)].map(([, node, id]) => `${id} on ${node}`);
  const unchecked = Number(/^unchecked (\d+)$/m.exec(result.output)?.[1] ?? 0);
  return { instances, gaps: unchecked === 0 ? [] : [`${name} cannot query ${unchecked} of the agents on port 8500`] };
}

export function findUnsyncedServiceProblems(unsynced: UnsyncedServices | undefined): string[] {
  if (unsynced === undefined || unsynced.instances.length === 0) return [];

  return [
    `registered services are missing from the catalog and from DNS: ${unsynced.instances.join(", ")}; their token ` +
      "may have been revoked, so register them again with a valid one",
  ];
}

/** @param stacks the stack of the servers and the one that the user named, which may be the same */
export function listRotationToDos(stacks: readonly Stack[], unsynced: UnsyncedServices | undefined): string[] {
  const outdatedFiles = [...new Set(stacks)].flatMap(({ name, settings, generations }) => {
    const reverts = findReverts(settings, generations);
    return reverts.length === 0 ? [] : [describeReverts(name, reverts)];
  });
  const gaps = (unsynced?.gaps ?? []).map(
    (gap) =>
      `cannot tell whether a service that was registered with an earlier management token is missing: ${gap} ` +
      `(${formatDocsPath("operations/rotate.md#services-registered-with-the-management-token")})`,
  );
  return [...outdatedFiles, ...[...new Set(stacks)].flatMap(describeUnfinishedRotations), ...gaps];
}

function describeUnfinishedRotations(stack: Stack): string[] {
  // `rotate all` can stop between two credentials, and then only its record shows that some have not been rotated.
  const isAll = stack.pulumiConfig?.[targetGenerationsKey] !== undefined;
  const credentials = isAll ? ["all"] : listUnfinishedRotations(stack.generations ?? getGenerations(stack.settings));

  return credentials.map(
    (credential) =>
      `the rotation of ${isAll ? "all credentials" : credential} is not finished, so old credentials may still be valid. ` +
      `Unless it is running, resume it with \`${formatCommand("rotate", `${credential} ${formatStackOptions(stack)}`)}\``,
  );
}
