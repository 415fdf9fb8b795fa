// Carries out a plan, which has one step per item. Updates the ledger before and after the writes, so that an
// interrupted run can resume.

import { chunk } from "../util/collections";
import { isSuccess, Response, Send } from "../consul/api/client";
import { isEntryConflict } from "../consul/kinds/entries";
import { fingerprint, isEquivalent } from "./compare";
import type { DesiredState } from "./desired";
import { Ledger, LedgerRecord, saveLedger } from "./ledger";
import { listSecretFields } from "./mask";
import { idOf, indexById, Kind, LiveItem } from "../consul/kinds/model";
import { confirmedRecord, pendingRecord, pushedRecord } from "./records";
import { nodeOf } from "../consul/kinds/registration";
import { isWrite, Step } from "./step";
import { readItems, stores } from "./stores";
import { removeEmptyNodes } from "./stores/services";
import type { Write } from "./stores/store";
import { parseResults, transactionsPerBatch } from "./transactions";

export interface ApplyOptions {
  /** ACL tokens by folder ID. Other folders are written with the client's token. Secret. */
  readonly tokens?: Readonly<Record<string, string>>;
  /** Set by `push`, whose files may not be committed. Updates treat what it writes as a hotfix. */
  readonly force?: boolean;
  /** Called with the steps of each batch that succeeded. */
  readonly onWritten: (steps: readonly Step[]) => void;
}

export interface WriteResult extends Write {
  readonly response: Response;
}

/** Keys come last: Consul validates objects only when they are written, and a rejected one then changes no key. */
const writeOrder: readonly Kind[] = ["entries", "queries", "services", "keys"];

/**
 * Carries out a plan: records the intended writes, sends them, and records their results. It can be killed at any
 * point.
 * @returns the writes that failed
 */
export async function applySteps(
  send: Send,
  desired: DesiredState,
  ledger: Ledger,
  steps: readonly Step[],
  options: ApplyOptions,
): Promise<WriteResult[]> {
  const { owner } = desired;
  const changes = steps.filter(isWrite);
  const neighbors = findNeighbors(steps);

  const intended = replaceRecords(ledger, owner, steps, (step) => {
    const record = (options.force ? recordBeforePush : recordBeforeWrite)(owner, step);
    return record && step.live && neighbors.has(step) ? { ...record, pending: fingerprint(step.live) } : record;
  });
  const ledgerBeforeWrites = await saveLedger(send, ledger, intended);

  const results = await sendWrites(send, desired, changes, options);
  const failures = results.filter(({ response }) => !isSuccess(response));
  const failed = new Set(failures.flatMap(({ steps }) => steps));
  const written = [...new Set(results.flatMap(({ steps }) => steps))].filter((step) => !failed.has(step));

  const deleted = written.filter(({ declared }) => !declared);
  await removeEmptyNodes(send, deleted.filter(({ kind }) => kind === "services").map(nodeOf));

  // Steps that failed or were not sent keep their pending record, because a failed request may still have been applied.
  const live = await readBack(send, [...written, ...neighbors], results);
  const settled = [...written, ...neighbors].filter((step) => !step.declared || live.has(idOf(step)));
  const confirmed = replaceRecords(ledgerBeforeWrites, owner, settled, (step) => {
    const stored = live.get(idOf(step));
    const record = step.declared && stored && confirmedRecord(owner, step.declared, stored, step.record);
    return options.force ? pushedRecord(step.record, record) : record;
  });
  await saveLedger(send, ledgerBeforeWrites, confirmed);

  return failures;
}

/** Unchanged services on a node that is written to. The write can change what Consul returns for them. */
function findNeighbors(steps: readonly Step[]): Set<Step> {
  const services = steps.filter(({ kind }) => kind === "services");
  const nodes = new Set(services.filter(isWrite).map(nodeOf));
  return new Set(services.filter((step) => step.action === "adopt" && nodes.has(nodeOf(step))));
}

function recordBeforeWrite(owner: string, step: Step): LedgerRecord | undefined {
  const { action, declared, record, live, folder } = step;
  if (action === "release") return undefined;
  if (action === "transfer") return record && { ...record, moved: true };
  if (!declared) return record;
  if (action === "keep") return record && { ...record, folder, moved: undefined, secretFields: listSecretFields(step) };
  if (action === "adopt" && live) return confirmedRecord(owner, declared, live, record);
  return pendingRecord(owner, declared, step);
}

/** `push` records no intent. If it is killed, what it wrote is like any other change in Consul. */
function recordBeforePush(owner: string, step: Step): LedgerRecord | undefined {
  if (isWrite(step)) return step.record;

  const record = recordBeforeWrite(owner, step);
  const matchesFolder = step.action === "adopt" || step.reason === undefined;
  return matchesFolder ? pushedRecord(step.record, record) : record;
}

function replaceRecords(
  ledger: Ledger,
  owner: string,
  steps: readonly Step[],
  recordOf: (step: Step) => LedgerRecord | undefined,
): LedgerRecord[] {
  const ids = new Set(steps.map(idOf));
  const untouched = ledger.records.filter((record) => record.owner !== owner || !ids.has(idOf(record)));
  return [...untouched, ...steps.flatMap((step) => recordOf(step) ?? [])];
}

const hasDeletion = ({ steps }: Write): boolean => steps.some(({ action }) => action === "delete");
const hasCreation = ({ steps }: Write): boolean => steps.some(({ action }) => action === "create");

/** Stops after a failure. Deletions follow the other writes of their kind, so a failed rename keeps the old item. */
async function sendWrites(
  send: Send,
  desired: DesiredState,
  changes: readonly Step[],
  { tokens = {}, onWritten }: ApplyOptions,
): Promise<WriteResult[]> {
  const results: WriteResult[] = [];

  for (const kind of writeOrder) {
    const writes = stores[kind].writes(
      changes.filter((step) => step.kind === kind),
      desired.items,
    );
    const stages = [writes.filter((write) => !hasDeletion(write)), writes.filter(hasDeletion)];

    for (const batch of stages.flatMap((stage) => chunk(stage, transactionsPerBatch))) {
      const failures = results.filter(({ response }) => !isSuccess(response));
      const laterWriteMayFix = kind === "entries" && failures.every(dependsOnOtherEntry);
      const mayBeRename = batch.some(hasDeletion) && failures.some(hasCreation);
      const canContinueAfterFailure = laterWriteMayFix && !mayBeRename;
      if (failures.length > 0 && !canContinueAfterFailure) return results;

      const responses = await send(
        batch.map(({ request, steps }) => ({ ...request, token: tokens[steps[0]?.folder ?? ""] })),
      );
      const sent = responses.map((response, i) => ({
        request: response.request,
        steps: batch[i]?.steps ?? [],
        response,
      }));
      results.push(...sent);
      onWritten(sent.flatMap(({ steps, response }) => (isSuccess(response) ? steps : [])));
    }
  }
  return results;
}

/**
 * Whether writing or deleting another entry may fix the rejection, as when a protocol changes and its router is
 * removed.
 */
export function dependsOnOtherEntry({ response }: WriteResult): boolean {
  return isEntryConflict(response);
}

/**
 * What Consul stored for the declared items among the steps. Transactions return the index, so their keys are not read.
 */
async function readBack(
  send: Send,
  steps: readonly Step[],
  results: readonly WriteResult[],
): Promise<Map<string, LiveItem>> {
  const transactions = results.filter(({ request, response }) => request.path.startsWith("txn") && isSuccess(response));
  const returned = indexById(transactions.flatMap(({ response }) => parseResults(response)));

  const items = steps.flatMap(({ declared }) => declared ?? []);
  const read = await readItems(
    send,
    items.filter((item) => !returned.has(idOf(item))),
  );

  return indexById(
    items.flatMap((item) => {
      const key = returned.get(idOf(item));
      if (key) return [{ ...key, value: item.value }];

      const live = read.get(idOf(item));
      return live && (item.kind !== "keys" || isEquivalent(item, live)) ? [live] : [];
    }),
  );
}
