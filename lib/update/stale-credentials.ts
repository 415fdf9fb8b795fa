import { findStaleCredentials } from "../consul/commands";
import { runOnActiveServer } from "./hosts";
import { runOnce } from "./run";
import type { ServersUpdate } from "./update";

/** Starts the query early, to overlap with the health checks. It fails on the first deployment, which has no servers. */
export function prefetchStaleCredentials(update: ServersUpdate): Promise<string[] | undefined> {
  return runOnce(update, "stale credentials", () => query(update).catch(() => undefined));
}

/** @returns the words that stale-credentials.sh prints. The early result holds only if nothing has changed since. */
export async function listStaleCredentials(update: ServersUpdate): Promise<string[]> {
  const early = update.lock?.wasNeeded ? undefined : await prefetchStaleCredentials(update);
  return early ?? query(update);
}

/**
 * Consul lists its keys only if every member that is considered alive responds. So this gives gossip the time to
 * declare a node failed that has just been deleted.
 */
export async function waitForFailureDetection(update: ServersUpdate): Promise<void> {
  await query(update);
}

async function query(update: ServersUpdate): Promise<string[]> {
  const { gossipKeys, agentToken } = await update.getCredentials();
  return (await runOnActiveServer(update, findStaleCredentials(gossipKeys, agentToken))).split("\n");
}
