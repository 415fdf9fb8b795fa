// Carries out Consul's outage recovery: every survivor restarts with the same peers.json. Each step can be repeated.
// The lost servers may still return, so no server's Raft data changes until the step that starts the survivors.

import { formatCommand, formatDocsPath } from "../../../lib/util/hints";
import { retry } from "../../../lib/util/poll";
import { formatCompactTimestamp } from "../../../lib/util/timestamp";
import { findHost, Host, runOnAnyHost } from "../../../lib/transport/transport";
import { formatStackOptions } from "../../deployment/hints";
import type { Credentials } from "../../deployment/credentials";
import type { Deployment } from "../../deployment/deployment";
import { showProgress } from "../../framework/output";
import { queryConsistency } from "../../health/cluster/consistency";
import type { Step } from "../../operation/steps";
import { assess, assignRoles, isSplit, listNames, Server, withRole } from "./assess";
import { installCredentials, revokeAgentTokens, revokeManagementTokens } from "./credentials";
import { inspectServers } from "./inspect";
import { formatRaftPeers } from "./report";

/** Consul loads the snapshot that the replay has written. */
const leaderTimeoutMinutes = 10;
const pollIntervalMs = 1000;

/** An agent whose token was rejected syncs again within a minute. */
const credentialsTimeoutMinutes = 2;

/** A server that joins changes the peers of the others one after another. */
const agreementTimeoutMinutes = 0.5;

interface Recovery {
  /** The servers that the operator has declared lost. */
  readonly lost: readonly string[];
  readonly credentials: Credentials;
  readonly newerSnapshot: string | undefined;
}

export function createRecoverySteps(
  deployment: Deployment,
  servers: readonly Server[],
  { lost, credentials, newerSnapshot }: Recovery,
): Step[] {
  const survivors = withRole(servers, "survivor");
  const reset = withRole(servers, "reset");
  const backup = `recover-${formatCompactTimestamp(new Date())}`;

  const prepare = (targets: readonly Server[], ...args: string[]): Promise<void> =>
    forEachServer(targets, (name) => deployment.servers.runInDataDirectory(name, "remote/recover/prepare.sh", args));
  const describeBackup = (name: string): string =>
    `${name}: move the Raft data to ${deployment.servers.getDataDirectory(name)}/${backup}`;

  return [
    {
      title: "Stop Consul",
      actions: [listNames([...survivors, ...reset])],
      run: async () => {
        await assertUnchanged(deployment, servers, lost);
        await forEachServer([...survivors, ...reset], (name) => deployment.servers.stop(name));
      },
    },
    {
      title: "Copy the Raft data",
      actions: [listNames(survivors)],
      run: async () => {
        await prepare(survivors, "copy");
        // Once the servers are stopped, a second run could not tell that their logs have different histories.
        await prepare(reset, isSplit(servers) ? "set-aside" : "mark", backup);
        if (newerSnapshot !== undefined) await prepare(survivors, "note-snapshot", newerSnapshot);
      },
    },
    {
      title: "Write peers.json",
      actions: [`voters: ${listNames(survivors)}`, "replay each copy with a throwaway Consul"],
      run: async () => {
        await prepare(survivors, "write-peers", formatPeers(survivors));
        await forEachServer(survivors, (name) => replayLog(deployment, name, survivors.length));
      },
    },
    {
      title: "Start Consul and wait for a leader",
      actions: [
        ...survivors.map(({ name }) => `${describeBackup(name)}, and start with the copy`),
        ...reset.map(({ name }) => describeBackup(name)),
      ],
      run: async (signal) => {
        await assertNoneHasReturned(deployment, servers, lost);
        signal.throwIfAborted();

        await prepare(reset, "set-aside", backup);
        await prepare(survivors, "use-copy", backup);
        await forEachServer(survivors, (name) => deployment.servers.start(name));
        await waitForLeader(deployment, survivors, signal);
      },
    },
    ...createFinalSteps(
      deployment,
      [...survivors, ...reset, ...withRole(servers, "empty").filter(isPending)],
      credentials,
    ),
  ];
}

/** The steps that remain if there is a leader after an interrupted run. */
export function createFinishingSteps(
  deployment: Deployment,
  servers: readonly Server[],
  credentials: Credentials,
): Step[] {
  return createFinalSteps(deployment, servers.filter(isPending), credentials);
}

function isPending({ report }: Server): boolean {
  return report?.isPending === true;
}

/** Empty servers start last. Enough of them would bootstrap a new cluster if no survivor responded. */
function createFinalSteps(deployment: Deployment, changed: readonly Server[], credentials: Credentials): Step[] {
  return [
    {
      title: "Install the current credentials of the stack",
      actions: [],
      run: (signal) =>
        retryWithCredentials("the credentials of the stack are not installed", signal, async () => {
          const following = (await inspectServers(deployment)).filter(({ report }) => report?.raft?.leader);
          await installCredentials(
            deployment,
            credentials,
            following.map(({ host }) => host),
          );
        }),
    },
    {
      title: "Verify that every changed server follows the leader",
      actions: withRole(changed, "reset", "empty").map(({ name }) => `${name}: start, and replicate from the leader`),
      run: async (signal) => {
        await forEachServer(changed, (name) => runFinishScript(deployment, name, "discard-copy"));
        await forEachServer(changed, (name) => deployment.servers.start(name));
        await waitForLeader(deployment, changed, signal);
      },
    },
    {
      title: "Revoke earlier management, server and agent tokens",
      actions: [],
      run: async (signal) => {
        await retryWithCredentials("an earlier token is still valid", signal, async () => {
          const hosts = await Promise.all(changed.map(({ name }) => findHost(deployment.servers, name)));
          await revokeTokens(deployment, credentials, hosts);
        });
        await retryWithProgress(
          () => compareServers(deployment),
          agreementTimeoutMinutes,
          signal,
          (reason) => `${reason} (see ${formatDocsPath("runbooks/quorum-lost.md#if-a-lost-server-returns")}).`,
        );
        await forEachServer(changed, (name) => runFinishScript(deployment, name, "complete"));
      },
    },
  ];
}

async function revokeTokens(deployment: Deployment, credentials: Credentials, hosts: readonly Host[]): Promise<void> {
  const users = [
    ...(await revokeManagementTokens(deployment, credentials, hosts)),
    ...(await revokeAgentTokens(deployment, credentials, hosts)),
  ];
  if (users.length > 0) {
    throw new Error(`it is in use on ${users.join(", ")}. Run \`pulumi up --refresh\` on the stack that manages them`);
  }
}

async function replayLog({ servers }: Deployment, name: string, survivorCount: number): Promise<void> {
  try {
    await servers.runInDataDirectory(name, "remote/recover/replay-log.sh", [servers.getConsulBinary()]);
  } catch (cause) {
    const ifCorrupt = survivorCount > 1 ? `add --lost ${name}` : `see ${formatDocsPath("runbooks/data-lost.md")}`;
    const hint =
      `Only a copy was changed. If its disk is full, free space (see ${formatDocsPath("runbooks/disk-full.md")}). ` +
      `If its data is corrupt, ${ifCorrupt}`;
    throw new Error(`cannot replay the Raft log of ${name}: ${(cause as Error).message}. ${hint}.`, { cause });
  }
}

function formatPeers(survivors: readonly Server[]): string {
  const peers = survivors.map(({ report }) => ({ id: report?.data?.id, address: report?.address, non_voter: false }));
  return JSON.stringify(peers);
}

/** What the steps depend on. */
export function summarizeRoles(servers: readonly Server[]): string {
  return servers.map(({ name, role }) => `${name} ${role}`).join() + formatPeers(withRole(servers, "survivor"));
}

/** A server may have come back while the plan was reading logs and snapshots. */
async function assertUnchanged(
  deployment: Deployment,
  planned: readonly Server[],
  lost: readonly string[],
): Promise<void> {
  const current = assignRoles(await inspectServers(deployment), lost);
  if (assess(current, deployment).action !== "recover" || summarizeRoles(current) !== summarizeRoles(planned)) {
    throw new Error("the state of the servers has changed since the plan was shown. Nothing was changed.");
  }
}

/** The replay can take minutes. */
async function assertNoneHasReturned(
  deployment: Deployment,
  planned: readonly Server[],
  lost: readonly string[],
): Promise<void> {
  const current = assignRoles(await inspectServers(deployment), lost);
  const stopped = withRole(planned, "survivor", "reset").map(({ name }) => name);
  const hasReturned = ({ name, report }: Server): boolean => !stopped.includes(name) || report?.raft !== undefined;

  if (assess(current, deployment).action !== "recover" || withRole(current, "survivor", "reset").some(hasReturned)) {
    throw new Error("the state of the servers has changed since the plan was shown. Quorum was not forced.");
  }
}

/** A server with a leader can still have other peers or data than the rest, if lost servers have returned. */
export async function compareServers(deployment: Deployment): Promise<void> {
  const members = (await inspectServers(deployment)).filter(({ report }) => formatRaftPeers(report) !== "");
  if (new Set(members.map(({ report }) => formatRaftPeers(report))).size > 1) {
    const lists = members.map(({ name, report }) => `${name} has ${formatRaftPeers(report)}`);
    throw new Error(`the servers have different Raft peers: ${lists.join("; ")}`);
  }

  const { conflicts } = await queryConsistency(deployment.servers, members);
  if (conflicts.length > 0) throw new Error(conflicts.join("; "));
}

function waitForLeader(deployment: Deployment, servers: readonly Server[], signal: AbortSignal): Promise<void> {
  const verify = (): Promise<void> => forEachServer(servers, (name) => runFinishScript(deployment, name, "verify"));
  const logs = formatCommand("logs", `SERVER ${formatStackOptions(deployment)}`);
  const hint = `Read its log with \`${logs}\`. If its data is corrupt, add --lost and its name`;

  return retryWithProgress(
    verify,
    leaderTimeoutMinutes,
    signal,
    (reason) => `no leader after ${leaderTimeoutMinutes} minutes: ${reason}. ${hint}.`,
  );
}

function retryWithCredentials(failure: string, signal: AbortSignal, attempt: () => Promise<void>): Promise<void> {
  return retryWithProgress(
    attempt,
    credentialsTimeoutMinutes,
    signal,
    (reason) => `quorum is restored, but ${failure}: ${reason}.`,
  );
}

function retryWithProgress(
  attempt: () => Promise<void>,
  timeoutMinutes: number,
  signal: AbortSignal,
  describeTimeout: (reason: string) => string,
): Promise<void> {
  return retry(attempt, {
    timeoutMs: timeoutMinutes * 60_000,
    intervalMs: pollIntervalMs,
    signal,
    onWait: (reason) => showProgress(`waiting: ${describeWait(reason)}`, true),
    onTimeout: ({ reason, cause }) => {
      throw new Error(describeTimeout(reason), { cause });
    },
  });
}

/** A refused connection is expected while Consul starts, so it must not read like an error. */
function describeWait(reason: string): string {
  return reason.replace(/curl: \(7\).*/, "Consul is not listening yet");
}

async function runFinishScript(
  deployment: Deployment,
  server: string,
  action: "discard-copy" | "verify" | "complete",
): Promise<string> {
  const args = [action, deployment.servers.getDataDirectory(server)];
  return runOnAnyHost(
    deployment.servers,
    [await findHost(deployment.servers, server)],
    [{ script: "remote/recover/finish.sh", args }],
  );
}

/** Waits for all, so that nothing is still running when a failure is reported. */
async function forEachServer(servers: readonly Server[], run: (name: string) => Promise<unknown>): Promise<void> {
  const results = await Promise.allSettled(servers.map(({ name }) => run(name)));
  const failure = results.find((result) => result.status === "rejected");
  if (failure !== undefined) throw failure.reason;
}
