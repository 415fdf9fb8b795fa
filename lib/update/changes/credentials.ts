import { Command, removeOtherKeys, useGossipKeys } from "../../consul/commands";
import { buildTrustPattern } from "../../consul/config/node-config";
import { Pending, poll } from "../../util/poll";
import { runWithOneTimeKey } from "../../transport/encrypted-exchange";
import { findOutdatedAgents, Host, runOnAnyHost } from "../../transport/transport";
import { runOnActiveServer } from "../hosts";
import { listStaleCredentials, waitForFailureDetection } from "../stale-credentials";
import type { ServersUpdate } from "../update";

/** How often to recheck agents that look outdated. A restarted agent takes a few seconds to update the catalog. */
const outdatedAgentRetries = 5;

/** @param switchesToken whether the servers may lack the management token, which would otherwise encrypt the keys */
export async function installGossipKeys(
  update: ServersUpdate,
  hosts: readonly Host[],
  switchesToken: boolean,
): Promise<void> {
  const { gossipKeys, managementToken } = await update.getCredentials();
  const run = switchesToken ? runWithOneTimeKey : runOnAnyHost;

  await run(update.transport, hosts, useGossipKeys(gossipKeys, managementToken));
  update.log.progress("gossip: all keys are installed on every member, and the primary key is set");
}

/**
 * After a rotation, only a complete response rules that out. Before, a failed query is left to the next update: a
 * cluster that is being migrated may have neither a keyring nor ACLs.
 */
export async function mayHaveOldCredentials(update: ServersUpdate): Promise<boolean> {
  const { gossip, tokens } = update.settings;
  const hasBeenRotated = gossip.generation > 1 || tokens.agentGeneration > 1;

  // The query only avoids the lock. Between two steps of a rotation, the removal also names the agents that lag behind.
  if (hasBeenRotated && update.lock?.wasNeeded) return true;

  const found = await listStaleCredentials(update);
  return hasBeenRotated ? !found.includes("none") : found.includes("key") || found.includes("token");
}

/**
 * If a node still needs an old key or token, possibly in another stack, warns and leaves them to the next update.
 * @param revokeTokens revokes the agent tokens that this stack no longer uses
 */
export async function removeOldCredentials(update: ServersUpdate, revokeTokens: Command): Promise<void> {
  const { transport, gate, log } = update;
  const { caCertificate, gossipKeys, agentToken } = await update.getCredentials();
  const hosts = gate.filterActiveHosts(await transport.list());
  const pattern = buildTrustPattern(caCertificate, { gossipKeys, agentToken });

  let failureDetection: Promise<void> | undefined;
  const check = async (): Promise<Pending | undefined> => {
    const names = await findOutdatedAgents(transport, hosts, pattern);
    if (names.length === 0) return undefined;

    await (failureDetection ??= waitForFailureDetection(update));
    return new Pending(names.join(", "));
  };
  const outdated = await poll<string | undefined>(check, {
    timeoutMs: Infinity,
    maxAttempts: outdatedAgentRetries + 1,
    intervalMs: update.pollIntervalMs,
    onTimeout: ({ reason }) => reason,
  });

  if (outdated !== undefined) {
    log.warn(
      `these nodes still use an old gossip key, token or CA: ${outdated}. The old keys and tokens were ` +
        "kept. Repair these nodes if they are down, or else update the stack that manages them. Then run " +
        "`pulumi up` on this stack again",
    );
    return;
  }
  await runOnActiveServer(update, [...revokeTokens, ...removeOtherKeys(gossipKeys)]);
}
