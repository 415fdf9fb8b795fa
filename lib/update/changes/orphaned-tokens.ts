// Revokes the management token of a destroyed stack, whose volumes the server pods have taken over.

import { buildVolumeTokensCommand } from "../../consul/acl/management-token";
import type { Command } from "../../consul/commands";
import { podLayout } from "../../pod/pod";
import { Host, runOnAnyHost } from "../../transport/transport";
import { listUsableHosts } from "../hosts";
import type { ServersUpdate } from "../update";

type Action = Parameters<typeof buildVolumeTokensCommand>[0];

/** Lets the next stack on these volumes recognize this one's tokens. */
export async function recordManagementTokens(update: ServersUpdate): Promise<void> {
  await runOnVolumes(update, "record", "cannot record the management token on its volume");
}

export async function hasOrphanedManagementTokens(update: ServersUpdate): Promise<boolean> {
  return (await listHostsWithOrphanedTokens(update)).length > 0;
}

export async function revokeOrphanedManagementTokens(update: ServersUpdate): Promise<void> {
  const command = await buildCommand(update, "revoke-orphaned");

  // A volume that was added later lists fewer tokens.
  for (const host of await listHostsWithOrphanedTokens(update)) {
    const output = await runOnAnyHost(update.transport, [host], command);
    if (output !== "") update.log.info(output.trim());
  }
}

async function listHostsWithOrphanedTokens(update: ServersUpdate): Promise<Host[]> {
  return runOnVolumes(update, "find-orphaned", "cannot check for the management token of a destroyed stack");
}

/**
 * A failure is only a warning: the other volumes have the list too, and every update repeats this.
 * @returns the servers that printed something
 */
async function runOnVolumes(update: ServersUpdate, action: Action, failure: string): Promise<Host[]> {
  if (update.settings.servers?.platform !== "kubernetes") return [];

  const hosts = await listUsableHosts(update);
  const results = await update.transport.run(hosts, await buildCommand(update, action));

  const withOutput: Host[] = [];
  for (const host of hosts) {
    const result = results.get(host.id) ?? { problem: "no response" };
    if ("problem" in result) update.log.warn(`${host.name}: ${failure}: ${result.problem}`);
    else if (result.output !== "") withOutput.push(host);
  }
  return withOutput;
}

async function buildCommand(update: ServersUpdate, action: Action): Promise<Command> {
  const { managementToken, rotatedTokens } = await update.getCredentials();
  return buildVolumeTokensCommand(action, podLayout.dataDir, [managementToken, ...(rotatedTokens?.previous ?? [])]);
}
