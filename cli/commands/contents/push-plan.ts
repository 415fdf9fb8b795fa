// The plan of `contents push` for the operation runner. Overwriting or deleting needs a confirmation and a snapshot.

import type { Send } from "../../../lib/consul/api/client";
import { pathOf } from "../../../lib/consul/kinds/model";
import { liveDigest } from "../../../lib/contents/compare";
import { formatChanges, formatSection, toChange } from "../../../lib/contents/format";
import { isWrite, Step as Change } from "../../../lib/contents/step";
import type { SyncResult } from "../../../lib/contents/sync";
import { readCluster } from "../../../lib/snapshots/cluster";
import { saveOnServer } from "../../../lib/snapshots/files";
import { Deployment, openServersDeployment } from "../../deployment/deployment";
import type { PlanOptions } from "../../framework/confirm";
import { showProgress } from "../../framework/output";
import { abandonOnAbort, interruptedExitCode } from "../../framework/signals";
import type { OperationReport, Plan, PlanStatus, Step } from "../../operation/steps";
import { prepareLocalSnapshots } from "../../snapshots/data-loss";
import { getSnapshotDirectory } from "../../snapshots/directory";
import { Context, mergeResults } from "./context";
import { DirectContext, planWrites, writeKeys } from "./direct-keys";
import { describePush, planChanges, push } from "./push";

export const interrupted: OperationReport = { exitCode: interruptedExitCode, lines: [], json: undefined };

const leaderWaitSeconds = 60;

export interface PushOptions extends PlanOptions {
  readonly prune?: boolean;
  readonly json?: boolean;
}

/** What differs between a push with a stack and one without. */
interface Push {
  readonly planned: SyncResult;
  /** The last lines of the plan. */
  readonly notes: readonly string[];
  /** @returns the ID of the safety snapshot */
  readonly save?: (() => Promise<string>) | undefined;
  readonly send: Send;
  /** @param review rejects changes that are not the planned ones */
  write(send: Send, review: (changes: readonly Change[]) => void): Promise<SyncResult>;
}

export async function planPush(deployment: Deployment, context: Context, options: PushOptions): Promise<Plan> {
  const { client } = context;
  const { prune = false } = options;
  const planned = await planChanges(context, prune);
  const owner = isDestructive(planned) ? await openServersDeployment(deployment) : undefined;
  const canSave = owner !== undefined && owner.settings.servers?.platform !== "existing";
  const note = canSave
    ? "A safety snapshot is taken first."
    : "No safety snapshot: run `consul snapshot save` on an existing server first.";

  return toPlan(context, options, {
    planned,
    notes: isDestructive(planned) ? [note] : [],
    save: canSave ? () => takeSafetySnapshot(owner) : undefined,
    send: client.send,
    write: (send, review) => push({ ...context, client: { ...client, send } }, prune, review),
  });
}

/** Like `planPush`, without a stack. */
export async function planDirectPush(context: DirectContext, options: PushOptions): Promise<Plan> {
  const planned = await planWrites(context, options.prune === true);

  return toPlan(context, options, {
    planned,
    notes: ["Without a stack, a push keeps no ledger and takes no snapshot."],
    send: context.send,
    write: (send) => writeKeys(send, planned.written).then(() => planned),
  });
}

function isDestructive({ written }: SyncResult): boolean {
  return written.some(({ action }) => action !== "create");
}

function toPlan(context: Pick<Context, "desired">, options: PushOptions, job: Push): Plan {
  const { yes = false, dryRun = false, json = false } = options;
  const { planned, notes, save } = job;

  // --yes approves any value, so a key that an application keeps changing can still be pushed.
  const identify = (changes: readonly Change[]): string =>
    JSON.stringify(changes.map((item) => [pathOf(item), item.action, !yes && item.live && liveDigest(item.live)]));
  const fingerprint = identify(planned.written);
  const review = (changes: readonly Change[]): void => {
    if (identify(changes.filter(isWrite)) === fingerprint) return;
    throw new Error("the plan has changed since it was shown. Nothing was changed. Run the command again");
  };

  let result = planned;
  let safetySnapshot: string | undefined;
  const run: Step["run"] = async (signal) => {
    if (save) safetySnapshot = await abandonOnAbort(signal, save);

    // A push can be cut off at any point, so it is enough to keep it from sending more.
    const send: Send = (requests) => abandonOnAbort(signal, () => job.send(requests));
    result = await abandonOnAbort(signal, () => job.write(send, review)).finally(() => showProgress("", true));
  };

  const report = (status: PlanStatus): OperationReport => {
    if (status === "interrupted") return interrupted;

    const fields = { status, safetySnapshot: safetySnapshot ?? null };
    const results = describePush(context, result).map((folder) => ({ ...folder, json: { ...folder.json, ...fields } }));
    const merged = mergeResults(results);
    if (status === "planned") return { ...merged, lines: ["Nothing was changed (--dry-run)."] };
    return status === "declined" ? { ...merged, exitCode: 1, lines: ["Nothing was changed."] } : merged;
  };

  // A pipeline's log gets no values, unless it asks for them.
  const showsValues = !yes && !json && (dryRun || process.stdin.isTTY);
  const preview = [...formatPreview(context, planned.written, !showsValues), ...notes];

  const title = `Push to ${context.desired.stack}`;
  const output = { preview, question: isDestructive(planned) ? `${title}?` : undefined, report };
  return { title, steps: [{ title, actions: [], run }], conclusion: "", fingerprint, output };
}

function formatPreview(
  { desired }: Pick<Context, "desired">,
  changes: readonly Change[],
  namesOnly: boolean,
): string[] {
  if (changes.length === 0) return [];
  if (namesOnly) {
    return (["delete", "update", "create"] as const).flatMap((action) =>
      formatSection(`To ${action}:`, changes.filter((change) => change.action === action).map(pathOf), Infinity),
    );
  }

  const diffs = changes.map((change) => ({ ...toChange(change), reason: change.overridden }));
  return ["- in Consul, + in the folder", formatChanges(diffs, desired.secrets)];
}

/** Prints the ID at once, because the push may fail halfway. */
async function takeSafetySnapshot(deployment: Deployment): Promise<string> {
  const { servers, settings } = deployment;
  const { leader, clusterId } = await readCluster(servers, {
    waitSeconds: leaderWaitSeconds,
    avoid: settings.gate.skip,
  });
  prepareLocalSnapshots(deployment, clusterId);

  const saved = leader && (await saveOnServer(servers, leader, getSnapshotDirectory(deployment), "push.safety"));
  if (saved === undefined) throw new Error("the leader did not save a safety snapshot. Nothing was changed");

  showProgress(`Safety snapshot: ${saved.id}`);
  return saved.id;
}
