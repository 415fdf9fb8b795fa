// Stops a command early if its cluster has no leader. Consul holds each request for 7 s before it reports that, so a
// batch of requests and their retries would take minutes.

import { ConsulClient, isSuccess, Request, Send } from "../../lib/consul/api/client";
import { listHeldLocks } from "../../lib/consul/lock/operation-lock";
import { createServerSend } from "../../lib/transport/server-requests";
import { formatCommand, formatDocsPath } from "../../lib/util/hints";
import { Pending, poll, withTimeout } from "../../lib/util/poll";
import { connectsThroughAgents } from "../../settings/blocks/servers";
import { formatStackOptions } from "./hints";
import type { Servers } from "./servers/servers";
import type { Stack } from "./stack";

export class NoLeaderError extends Error {}

export interface LeaderWatch {
  /** Returns a client for each node that can be asked for the leader. */
  readonly connect: () => Promise<readonly Send[]>;
  readonly message: string;
  /** The nodes are asked only after this time. The default is below Consul's 7 s, and above most healthy requests. */
  readonly slowMs?: number;
  /** How much longer an election may take. */
  readonly waitMs: number;
}

/** Consul responds to this at once, also without a leader. */
const leaderRequest: Request = { method: "GET", path: "status/leader" };

/**
 * Settles like `work`, which must be safe to abandon. An operation that holds the lock has begun, and keeps waiting.
 * @param work its signal aborts when it is abandoned
 * @throws NoLeaderError if `work` is slow, and no leader appears
 */
export async function requireLeader<T>(watch: LeaderWatch, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const finished = new AbortController();
  const running = work(finished.signal);
  if (listHeldLocks().length > 0) return running;

  const check = async (): Promise<void> => {
    const completed = running.then(() => true);
    if (await withTimeout(completed, watch.slowMs ?? 5000, false)) return;
    if (await staysLeaderless(watch, finished.signal)) throw new NoLeaderError(watch.message);
  };
  const [result] = await Promise.all([running, check()]).finally(() => finished.abort());
  return result;
}

/** False if no node responds, which `work` can explain better. One that hangs does not delay the others. */
async function staysLeaderless({ connect, waitMs }: LeaderWatch, signal: AbortSignal): Promise<boolean> {
  const responders = new Set<Send>();
  const findLeader = async (send: Send): Promise<true | Pending> => {
    const [response] = await send([leaderRequest]).catch(() => []);
    if (response === undefined || !isSuccess(response)) return new Pending("no response");

    responders.add(send);
    return response.text.trim() !== '""' || new Pending("no leader");
  };
  const waitForLeader = (send: Send) => poll(() => findLeader(send), { timeoutMs: waitMs, intervalMs: 500, signal });

  const found = connect().then((nodes) => Promise.any(nodes.map(waitForLeader)));
  const hasLeader = await withTimeout(found, waitMs, false).catch(() => false);
  return responders.size > 0 && !hasLeader;
}

export function watchLeader(
  deployment: Stack & { readonly servers: Servers; readonly consul: ConsulClient },
): LeaderWatch {
  const { name, settings } = deployment;
  const connect = async (): Promise<Send[]> => {
    if (connectsThroughAgents(settings)) return [deployment.consul.send];

    const { servers } = deployment;
    return (await servers.list()).map((host) => createServerSend({ ...servers, list: () => Promise.resolve([host]) }));
  };

  const status = formatCommand("status", formatStackOptions(deployment));
  const message = `${name} has no leader. Run \`${status}\`, and see ${formatDocsPath("runbooks/quorum-lost.md")}`;
  return { connect, waitMs: 5000 * settings.raftMultiplier, message };
}

export function guardSend(send: Send, watch: LeaderWatch): Send {
  return (requests) => (requests.includes(leaderRequest) ? send(requests) : requireLeader(watch, () => send(requests)));
}

export function guardClient({ send, runScript }: ConsulClient, watch: LeaderWatch): ConsulClient {
  return { send: guardSend(send, watch), runScript: (...args) => requireLeader(watch, () => runScript(...args)) };
}
