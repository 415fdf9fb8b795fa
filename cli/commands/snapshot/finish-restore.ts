import { parsePendingRestore, PendingRestore } from "../../../lib/restore/records";
import { isForeignCluster, pendingRestoreKey } from "../../../lib/snapshots/cluster";
import { formatCommand, formatDocsPath } from "../../../lib/util/hints";
import { Pending, poll } from "../../../lib/util/poll";
import { CommandResult } from "../../../lib/transport/transport";
import { formatReference, formatStackOptions } from "../../deployment/hints";
import { showProgress } from "../../framework/output";
import { abandonOnAbort } from "../../framework/signals";
import { SnapshotContext } from "../../snapshots/context";
import { readRecordedClusterId } from "../../snapshots/data-loss";
import { formatCount } from "../../snapshots/format";
import { formatUndoCommand } from "../../snapshots/hints";
import { acceptCluster } from "./accept-loss";
import { renewAgentCertificates } from "./agent-certificates";
import { sendAll, waitForCluster } from "./cluster";
import { hasReplacedCa } from "./pending";
import { SnapshotResult } from "./result";

/** After Consul's own restore, followers receive the whole snapshot from the leader. */
const catchUpSeconds = 300;
const pollIntervalMs = 500;

/** Verifies a restore whose writes are done, and marks it as finished. */
export async function finishRestore(
  context: SnapshotContext,
  pending: PendingRestore,
  earlierWarnings: readonly string[],
  signal: AbortSignal,
): Promise<SnapshotResult> {
  showProgress("verifying the CA and each server's copy of the data");
  // Agents need the CA for their certificates.
  const cluster = await abandonOnAbort(signal, () => waitForCluster(context, { signal }));
  const { clusterId, leader } = cluster;
  if (hasReplacedCa(pending, cluster)) await renewAgentCertificates(context, signal);
  const { verified, unreachable } = await waitForServers(context, pending, signal);

  // The cluster has the data that the operator chose, even if the stack has recorded another ID.
  if (isForeignCluster(cluster, readRecordedClusterId(context))) await acceptCluster(context, clusterId);
  await sendAll(context, [{ method: "DELETE", path: `kv/${pendingRestoreKey}` }]);

  const { id, safetyId, keys, outcome } = pending;
  const ok = outcome !== "incomplete";
  const warnings = [
    ...earlierWarnings,
    ...unreachable.map(
      (name) => `${name} is down or has no leader. It gets the restored data from the leader when it returns`,
    ),
    ...(clusterId === "" ? ["the cluster has no CA, so agents cannot get certificates"] : []),
    ...(pending.hasPeerings ? [formatPeeringWarning(leader.name, formatReference(context))] : []),
  ];
  return {
    exitCode: ok ? 0 : 1,
    lines: [
      formatOutcome(pending, verified.join(", ")),
      `To undo this: ${formatUndoCommand(pending, formatReference(context))}`,
      ...warnings.map((warning) => `Warning: ${warning}`),
    ],
    json: {
      ok,
      changed: true,
      verified: outcome === "verified",
      id,
      keys,
      safetySnapshot: safetyId,
      verifiedServers: verified,
      warnings,
    },
  };
}

function formatOutcome({ id, keys, outcome }: PendingRestore, servers: string): string {
  const restored = `Restored ${id}: ${formatCount(keys, "key")}`;
  if (outcome === "verified") return `${restored}, verified on ${servers}.`;
  if (outcome === "changed") return `${restored}, except for what others have changed since the plan, on ${servers}.`;

  const hint = "The same command with --dry-run shows what differs from the snapshot.";
  if (outcome === "incomplete") return `The restore of ${id} is incomplete. ${hint}`;
  return `${restored}, on ${servers}. The data was not read back. ${hint}`;
}

function formatPeeringWarning(leader: string, stack: string): string {
  return (
    "exports to peers can stall after a restore until the leader restarts: " +
    `run \`${formatCommand("server", `restart ${leader} --stack ${stack}`)}\` (see ${formatDocsPath("runbooks/peering-unhealthy.md")})`
  );
}

/** Waits until a majority, and every server that responds, has the restored data. */
function waitForServers(
  context: SnapshotContext,
  pending: PendingRestore,
  signal: AbortSignal,
): Promise<{ verified: string[]; unreachable: string[] }> {
  const { servers } = context;
  const check = async () => {
    const [hosts, running] = await Promise.all([servers.list(), context.servers.listActive()]);
    const results = await servers.run(running, [{ script: "snapshots/health.sh", args: [] }], 30);

    const inState = (state: ServerState) =>
      hosts.filter(({ id }) => getServerState(results.get(id), pending) === state).map(({ name }) => name);
    const [verified, behind, unreachable] = [inState("verified"), inState("behind"), inState("unreachable")];
    if (behind.length === 0 && verified.length * 2 > hosts.length) return { verified, unreachable };

    return new Pending((behind.length > 0 ? behind : unreachable).join(", "));
  };

  return poll(check, {
    timeoutMs: catchUpSeconds * 1000,
    intervalMs: pollIntervalMs,
    signal,
    onWait: (servers) => showProgress(`waiting for ${servers}`, true),
    onTimeout: ({ reason: servers }) => {
      throw new Error(
        `the snapshot was restored, but has not reached ${servers}. ` +
          `Check \`${formatCommand("status", formatStackOptions(context))}\`, then run this command again to finish`,
      );
    },
  });
}

type ServerState = "verified" | "behind" | "unreachable";

function getServerState(result: CommandResult | undefined, { run }: PendingRestore): ServerState {
  if (result === undefined || !("output" in result)) return "unreachable";

  const getValue = (name: string) => new RegExp(`^${name} (.*)$`, "m").exec(result.output)?.[1] ?? "";
  // A server that has only just joined is not in the catalog yet. The leader adds it within a minute.
  const hasOwnId = [getValue("node"), ""].includes(getValue("registered"));
  // The record is the last write, and a server applies writes in order.
  const record = parsePendingRestore(getValue("restore"));
  return hasOwnId && record?.run === run && record.stage === undefined ? "verified" : "behind";
}
