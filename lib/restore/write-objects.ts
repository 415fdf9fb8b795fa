// Writes the confirmed changes to objects other than keys, and compares the result with the snapshot.

import { retryTransient } from "../consul/api/retry";
import { ConsulError, isSuccess, isTransient, Request, Response, Send } from "../consul/api/client";
import { isEntryConflict } from "../consul/kinds/entries";
import { Change, WriteResult } from "./change";
import {
  addSubsets,
  findBlockingEntries,
  lacksSubsets,
  pairEntries,
  putBack,
  rewriteDetached,
} from "./entry-conflicts";
import { ObjectComparison, ObjectPlan, planObjects } from "./object-changes";
import { ClusterObjects } from "./objects";

/** How often the writes may come to a halt, and go on after an intermediate state. */
const maxConflictRounds = 4;

/** All collections are by the ID of a change. */
interface Run {
  readonly send: Send;
  readonly comparison: ObjectComparison;
  readonly plan: ObjectPlan;
  readonly readLive: () => Promise<ClusterObjects>;
  /** What remains to be written, with the version that it must have. Undefined once this restore has changed that. */
  readonly remaining: Map<string, string | undefined>;
  readonly written: Set<string>;
  readonly rejections: Map<string, Response>;
  /** The config entries that were taken out of effect. */
  readonly detached: Set<string>;
}

interface Observation {
  readonly live: ClusterObjects;
  /** Everything that differs from the snapshot. */
  readonly changes: readonly Change[];
  /** Those of the changes that were confirmed, and whose object nobody else has changed since. */
  readonly due: readonly Change[];
}

/** @returns what differs from the snapshot when the cluster is read after the last write */
export async function writeObjects(
  send: Send,
  comparison: ObjectComparison,
  readLive: Run["readLive"],
): Promise<WriteResult> {
  const plan = planObjects(comparison);
  if (plan.changes.length === 0) return { skipped: [], failed: [] };

  const remaining = new Map(plan.changes.map(({ id, version }) => [id, version]));
  const run: Run = {
    send,
    comparison,
    plan,
    readLive,
    remaining,
    written: new Set(),
    rejections: new Map(),
    detached: new Set(),
  };

  let observation = await writeWhileAccepted(run);
  for (let round = 0; round < maxConflictRounds; round++) {
    const requests = planIntermediateState(run, observation, round);
    if (requests.length === 0) break;

    await send(requests);
    observation = await writeWhileAccepted(run);
  }

  // Routes that cannot be restored must not stay out of effect.
  if (observation.due.some(({ id }) => run.detached.has(id))) {
    const entries = pairEntries(comparison.saved.entries, comparison.live.entries);
    const select = (ids: ReadonlySet<string>) => entries.filter(({ id }) => ids.has(id));
    await send(putBack(select(run.detached), select(run.written)));
    observation = await observe(run);
  }
  return toResult(run, observation);
}

async function observe({ comparison, readLive, remaining }: Run): Promise<Observation> {
  const live = await readLive();
  const { changes } = planObjects({ ...comparison, live });

  const due = changes.filter(({ id, version }) => remaining.has(id) && (remaining.get(id) ?? version) === version);
  return { live, changes, due };
}

/** Objects depend on each other, so a rejected change is tried again. Each round must complete at least one. */
async function writeWhileAccepted(run: Run): Promise<Observation> {
  for (;;) {
    const countBefore = run.remaining.size;
    const observation = await retryTransient(async () => {
      const observed = await observe(run);
      await writeChanges(run, observed.due);
      return observed;
    });

    if (observation.due.length === 0) return observation;
    if (run.remaining.size === countBefore) return observe(run);
  }
}

/** @throws if Consul is unavailable */
async function writeChanges({ send, remaining, written, rejections }: Run, changes: readonly Change[]): Promise<void> {
  const responses = await send(changes.flatMap(({ requests }) => requests));

  let offset = 0;
  for (const { id, requests } of changes) {
    const rejection = responses.slice(offset, (offset += requests.length)).find((response) => !isSuccess(response));
    if (rejection === undefined) {
      remaining.delete(id);
      written.add(id);
      continue;
    }

    rejections.set(id, rejection);
    // A change of several requests alters its own version if it fails halfway.
    if (requests.length > 1 && rejection.status !== 200) remaining.set(id, undefined);
  }

  const errors = responses.filter(({ status }) => status !== 200).map((response) => new ConsulError(response));
  const unavailable = errors.find(isTransient);
  if (unavailable) throw unavailable;
}

/** Returns the requests that resolve a conflict between config entries, and records the entries that they change. */
function planIntermediateState(run: Run, { live, changes, due }: Observation, round: number): Request[] {
  const includes = (list: readonly { id: string }[], id: string) => list.some((other) => other.id === id);
  const entries = pairEntries(run.comparison.saved.entries, live.entries);
  const blocked = entries.filter(({ id }) => {
    const rejection = run.rejections.get(id);
    return rejection !== undefined && isEntryConflict(rejection) && includes(due, id);
  });

  const resolvers = round === 0 ? blocked.filter(lacksSubsets) : [];
  const isChangedByOthers = (id: string) => includes(changes, id) && !includes(due, id);
  const detachable = entries.filter(({ id }) => includes(run.plan.detachable, id) && !isChangedByOthers(id));
  const affected = resolvers.length > 0 ? resolvers : findBlockingEntries(blocked, detachable);
  if (affected.length === 0) return [];

  for (const { id } of affected) {
    run.remaining.set(id, undefined);
    run.written.delete(id);
    if (resolvers.length === 0) run.detached.add(id);
  }
  return resolvers.length > 0 ? resolvers.map(addSubsets) : rewriteDetached(affected, blocked);
}

function toResult({ written, rejections }: Run, { changes, due }: Observation): WriteResult {
  const skipped: string[] = [];
  const failed: string[] = [];

  for (const change of changes) {
    const { id, kind, name, differsOnlyInEmptyFields } = change;
    const label = kind === "acl" ? name : `${kind} ${name}`;
    const rejection = rejections.get(id);

    if (due.includes(change)) {
      failed.push(`${label}: ${rejection ? new ConsulError(rejection).message : "not written"}`);
    } else if (!written.has(id)) skipped.push(label);
    else if (!differsOnlyInEmptyFields) failed.push(`${label}: it was written, but differs from the snapshot`);
  }
  return { skipped, failed };
}
