import { parseResponse, Request } from "../../../lib/consul/api/client";
import { LiveCluster, readCluster, ReadClusterOptions } from "../../../lib/snapshots/cluster";
import { retryTransient } from "../../../lib/consul/api/retry";
import { formatCommand, formatDocsPath } from "../../../lib/util/hints";
import { Host } from "../../../lib/transport/transport";
import { formatStackOptions } from "../../deployment/hints";
import type { Deployment } from "../../deployment/deployment";
import { NoLeaderError, requireLeader, watchLeader } from "../../deployment/leader";

export interface LeaderCluster extends LiveCluster {
  readonly leader: Host;
}

/** Waits for a leader that has finished initializing, including its CA. */
export async function waitForCluster(
  deployment: Deployment,
  { waitSeconds = 60, signal }: Partial<Pick<ReadClusterOptions, "waitSeconds" | "signal">> = {},
): Promise<LeaderCluster> {
  const { servers, settings } = deployment;
  const status = formatCommand("status", formatStackOptions(deployment));

  // An error here is not about the leader: the credentials are invalid, or the local cluster is not running.
  await servers.list();

  const read = (abandoned: AbortSignal) =>
    readCluster(servers, { waitSeconds, signal: signal ?? abandoned, avoid: settings.gate.skip });
  const { leader, ...cluster } = await requireLeader(watchLeader(deployment), read).catch((cause: unknown) => {
    signal?.throwIfAborted();
    const hint = `Repair the cluster first: run \`${status}\`, and see ${formatDocsPath("runbooks/quorum-lost.md")}`;
    const reason = cause instanceof NoLeaderError ? cause.message : `${(cause as Error).message}. ${hint}`;
    throw new NoLeaderError(`cannot reach the leader: ${reason}`, { cause });
  });
  if (leader === undefined) {
    throw new Error(`the leader is not a running server of this stack: run \`${status}\``);
  }

  return { ...cluster, leader };
}

/** Sends requests that are safe to repeat. @throws unless all succeed */
export async function sendAll({ consul }: Deployment, requests: readonly Request[]): Promise<void> {
  await retryTransient(async () => (await consul.send(requests)).map(parseResponse));
}
