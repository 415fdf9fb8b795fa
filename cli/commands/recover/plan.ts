import { formatDocsPath } from "../../../lib/hints";
import { formatDeployHint } from "../../deployment/hints";
import { createUnknownServerError } from "../../deployment/server-shell";
import { readServersStack } from "../../deployment/servers-stack";
import { readStack, Stack, StackOptions } from "../../deployment/stack";
import { formatTable } from "../../framework/output";
import type { Plan } from "../../operation/steps";
import { assess, assignRoles, findMostRecent, isSplit, listNames, Role, Server, withRole } from "./assess";
import { findNewestSnapshot, readLogs, SnapshotSearch } from "./compare";
import { readCredentials } from "./credentials";
import { inspectServers, openSession } from "./inspect";
import { describeLosses, describeSnapshots, findNewerSnapshot, formatRestoreCommand } from "./losses";
import { createFinishingSteps, createRecoverySteps, summarizeRoles } from "./steps";
import type { StorageOptions } from "./storage";

export interface RecoverOptions extends StackOptions, StorageOptions {
  /** Servers whose data the operator gives up. */
  readonly lost?: readonly string[] | undefined;
}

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
 * @throws with the reasons, if forcing quorum is unnecessary or unsafe
 */
export async function planRecovery(stackName: string, options: RecoverOptions): Promise<Plan> {
  const { lost = [] } = options;
  const stack = await readServersStack(await readStack(stackName, options));
  const session = openSession(stack, options);

  const inspected = assignRoles(await inspectServers(session), lost);
  const misspelled = lost.find((name) => !inspected.some((server) => server.name === name));
  if (misspelled !== undefined) throw createUnknownServerError(session.transport, misspelled);

  const assessment = assess(inspected);
  if (assessment.action === "refuse") throw createRefusal(stack, assessment.reasons);
  if (stack.settings.migration !== undefined) {
    throw createRefusal(stack, ["consul:migration is set, and this command cannot inspect or stop the legacy servers"]);
  }

  const credentials = await readCredentials(session);
  if (assessment.action === "finish") {
    const newerSnapshot = inspected.map(({ report }) => report?.newerSnapshot).find((id) => id !== undefined);
    return {
      title: `Resume the recovery of ${stack.name}`,
      steps: createFinishingSteps(session, inspected, credentials),
      conclusion: describeOutcome(stack, inspected, newerSnapshot),
    };
  }

  // These are slow, so they wait until nothing else is a reason to refuse.
  const [servers, snapshots] = await Promise.all([readLogs(session, inspected), findNewestSnapshot(stack, options)]);
  const reassessment = assess(servers);
  if (reassessment.action === "refuse") {
    throw createRefusal(stack, [...reassessment.reasons, ...describeSnapshots(stack, servers, snapshots)]);
  }

  const newerSnapshot = findNewerSnapshot(servers, snapshots);
  return {
    title: describeRecovery(stack, servers, snapshots),
    steps: createRecoverySteps(session, servers, { lost, credentials, newerSnapshot }),
    conclusion: describeOutcome(stack, servers, newerSnapshot),
    fingerprint: JSON.stringify([summarizeRoles(servers), isSplit(servers), newerSnapshot]),
  };
}

function createRefusal({ name }: Stack, reasons: readonly string[]): Error {
  const lines = reasons.map((reason) => `  - ${reason}`);
  return new Error([`cannot force quorum in ${name}:`, ...lines, `Nothing was changed (see ${runbook}).`].join("\n"));
}

function describeRecovery(stack: Stack, servers: readonly Server[], snapshots: SnapshotSearch): string {
  const survivors = withRole(servers, "survivor");
  const source = findMostRecent(survivors)?.name ?? `whichever of ${listNames(survivors)} has the more recent log`;

  const rows = servers.map(({ name, role, report }) => {
    const { term = "-", index = "-" } = report?.lastEntry ?? {};
    return [name, String(term), String(index), roleDescriptions[role]];
  });
  const table = formatTable([["SERVER", "TERM", "INDEX", "STATE"], ...rows]);

  return [
    `Regain quorum in ${stack.name} from ${source}`,
    "",
    ...table.map((line) => `  ${line}`),
    "",
    ...describeLosses(stack, servers, snapshots),
    "",
  ].join("\n");
}

function describeOutcome(stack: Stack, servers: readonly Server[], newerSnapshot: string | undefined): string {
  const lines = [
    `Quorum is restored in ${stack.name}.`,
    "The management, server and agent tokens and the gossip key are those of the stack. Other tokens, including " +
      `those of applications, are as the survivors last saw them: repeat any later revocation (see ${runbook}).`,
  ];
  if (newerSnapshot !== undefined) {
    lines.push(
      `A snapshot has newer data than the cluster. Restore it with ${formatRestoreCommand(stack, newerSnapshot)}.`,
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
    const command = formatDeployHint(stack, "--refresh");
    lines.push(
      `The cluster is not fault tolerant yet. To recreate ${listNames(missing)}, ${command} (see ${runbook}).`,
    );
  }
  return lines.join("\n");
}
