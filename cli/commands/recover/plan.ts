import { formatDocsPath } from "../../../lib/util/hints";
import { Deployment, openServersDeployment } from "../../deployment/deployment";
import { formatDeployHint } from "../../deployment/hints";
import { readCredentials } from "../../deployment/read-credentials";
import { createUnknownServerError } from "../../deployment/servers/hosts";
import { Stack } from "../../deployment/stack";
import { formatTable } from "../../framework/output";
import type { Plan } from "../../operation/steps";
import { assess, assignRoles, findMostRecent, isSplit, listNames, Role, Server, withRole } from "./assess";
import { findNewestSnapshot, readLogs, SnapshotSearch } from "./compare";
import { inspectServers } from "./inspect";
import { describeLosses, describeSnapshots, findNewerSnapshot, formatRestoreCommand } from "./losses";
import { createFinishingSteps, createRecoverySteps, summarizeRoles } from "./steps";

const runbook = formatDocsPath("runbooks/quorum-lost.md");

const roleDescriptions: Readonly<Record<Role, string>> = {
  survivor: "survivor",
  empty: "empty, joins afterwards",
  gone: "lost, its data no longer exists",
  reset: "declared lost, restarts empty",
  abandoned: "declared lost, must never start with its data",
  unknown: "could return",
};

/**
 * Works out the steps that regain quorum. Changes nothing.
 * @param lost servers whose data the operator gives up
 * @throws with the reasons, if forcing quorum is unnecessary or unsafe
 */
export async function planRecovery(selected: Deployment, lost: readonly string[]): Promise<Plan> {
  const deployment = await openServersDeployment(selected);

  const inspected = assignRoles(await inspectServers(deployment), lost);
  const misspelled = lost.find((name) => !inspected.some((server) => server.name === name));
  if (misspelled !== undefined) throw createUnknownServerError(deployment.servers, misspelled);

  const assessment = assess(inspected, deployment);
  if (assessment.action === "refuse") throw createRefusal(deployment, assessment.reasons);
  if (deployment.settings.migration !== undefined) {
    throw createRefusal(deployment, [
      "consul:migration is set, and this command cannot inspect or stop the legacy servers",
    ]);
  }

  const credentials = await readCredentials(deployment);
  if (assessment.action === "finish") {
    const newerSnapshot = inspected.map(({ report }) => report?.newerSnapshot).find((id) => id !== undefined);
    const isForced = inspected.some(({ report }) => report?.isForced);
    return {
      title: `Resume the recovery of ${deployment.name}`,
      steps: createFinishingSteps(deployment, inspected, credentials),
      conclusion: isForced
        ? describeOutcome(deployment, inspected, newerSnapshot)
        : `Quorum has returned in ${deployment.name} without being forced. The servers keep their data.`,
    };
  }

  // These are slow, so they wait until nothing else is a reason to refuse.
  const [servers, snapshots] = await Promise.all([readLogs(deployment, inspected), findNewestSnapshot(deployment)]);
  const reassessment = assess(servers, deployment);
  if (reassessment.action === "refuse") {
    throw createRefusal(deployment, [...reassessment.reasons, ...describeSnapshots(deployment, servers, snapshots)]);
  }

  const newerSnapshot = findNewerSnapshot(servers, snapshots);
  return {
    title: describeRecovery(deployment, servers, snapshots),
    steps: createRecoverySteps(deployment, servers, { lost, credentials, newerSnapshot }),
    conclusion: describeOutcome(deployment, servers, newerSnapshot),
    fingerprint: JSON.stringify([summarizeRoles(servers), isSplit(servers), newerSnapshot]),
  };
}

function createRefusal({ name }: Stack, reasons: readonly string[]): Error {
  const lines = reasons.map((reason) => `  - ${reason}`);
  return new Error([`cannot force quorum in ${name}:`, ...lines, `Nothing was changed (see ${runbook}).`].join("\n"));
}

function describeRecovery(deployment: Stack, servers: readonly Server[], snapshots: SnapshotSearch): string {
  const survivors = withRole(servers, "survivor");
  const source = findMostRecent(survivors)?.name ?? `whichever of ${listNames(survivors)} has the more recent log`;

  const rows = servers.map(({ name, role, report }) => {
    const { term = "-", index = "-" } = report?.lastEntry ?? {};
    return [name, String(term), String(index), roleDescriptions[role]];
  });
  const table = formatTable([["SERVER", "TERM", "INDEX", "STATE"], ...rows]);

  return [
    `Regain quorum in ${deployment.name} from ${source}`,
    "",
    ...table.map((line) => `  ${line}`),
    "",
    ...describeLosses(deployment, servers, snapshots),
    "",
  ].join("\n");
}

function describeOutcome(deployment: Stack, servers: readonly Server[], newerSnapshot: string | undefined): string {
  const lines = [
    `Quorum is restored in ${deployment.name}.`,
    "The management, server and agent tokens and the gossip key are those of the stack. Other tokens, including " +
      `those of applications, are as the survivors last saw them: repeat any later revocation (see ${runbook}).`,
  ];
  if (newerSnapshot !== undefined) {
    lines.push(
      `A snapshot has newer data than the cluster. Restore it with ${formatRestoreCommand(deployment, newerSnapshot)}.`,
    );
  }

  // After an interruption, the operator may have left out --lost.
  const abandoned = withRole(servers, "abandoned", "unknown");
  if (abandoned.length > 0) {
    lines.push(
      `Delete the data of ${listNames(abandoned)} now. A server that returns with it can cause a split brain.`,
    );
  }

  const missing = withRole(servers, "gone", "abandoned", "unknown");
  if (missing.length > 0) {
    const command = formatDeployHint(deployment, "--refresh");
    lines.push(
      `The cluster is not fault tolerant yet. To recreate ${listNames(missing)}, ${command} (see ${runbook}).`,
    );
  }
  return lines.join("\n");
}
