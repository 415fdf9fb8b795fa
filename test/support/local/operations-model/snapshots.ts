// The operations that save and restore snapshots.

import { equal, fail, ok } from "assert/strict";
import { DataRule, keepsEveryWrite, restores } from "./data-rules";
import { checkData, Model } from "./model";
import { formatRun, Health, operate, Run, runCli } from "./operator";
import type { Operation } from "./sequence";
import type { History } from "./writer";

const copyHistory = ({ writer: { history } }: Model): History => ({ ...history, writes: [...history.writes] });

/** A write that is under way may be in a snapshot before it is acknowledged. */
async function readHistory(model: Model): Promise<History> {
  await model.writer.pause(() => Promise.resolve());
  return copyHistory(model);
}

/** @returns the snapshot's ID */
export async function saveSnapshot(model: Model): Promise<string> {
  const run = await runCli(model, ["snapshot", "save", "--json"]);
  equal(run.status, 0, formatRun(run));

  const { id } = JSON.parse(run.stdout) as { id: string };
  model.snapshots.push({ id, contents: await readHistory(model) });
  return id;
}

export function restoreSnapshot(model: Model, operation: Operation, prefix?: string): Promise<DataRule> {
  const { choose } = operation;
  const snapshot = choose(model.snapshots);
  const target = snapshot === model.snapshots.at(-1) ? choose([snapshot.id, "latest"]) : snapshot.id;

  const args = ["snapshot", "restore", target, ...(prefix === undefined ? [] : ["--kv-prefix", prefix])];
  return restore(model, operation, { args, contents: snapshot.contents, prefix });
}

export function undoRestore(model: Model, operation: Operation): Promise<DataRule> {
  return restore(model, operation, { ...(model.undo ?? fail("there is no restore to undo")), prefix: undefined });
}

interface Restore {
  readonly args: readonly string[];
  readonly contents: History;
  readonly prefix: string | undefined;
}

async function restore(model: Model, operation: Operation, request: Restore): Promise<DataRule> {
  const { args, prefix } = request;
  const unfinished: Run[] = [];

  // Unless `status` reports it, an interrupted restore has changed either nothing or everything.
  const onInterrupted = async (run: Run, { problems }: Health): Promise<void> => {
    if (prefix !== undefined || problems.some((problem) => problem.startsWith("a restore "))) unfinished.push(run);
    else await checkData(model, keepsEveryWrite, createRule(request, [run]));
  };
  const mayFail = ({ status, stdout }: Run): boolean =>
    prefix !== undefined && status === 1 && stdout.includes("changed after the plan");

  const run = await operate(model, operation, {
    args,
    lineCount: prefix === undefined ? 10 : 7,
    onInterrupted,
    mayFail,
  });
  if (unfinished.length > 0) model.count("resumed restore");

  if (prefix === undefined) {
    const [, undo] = /^To undo this: npm run snapshot -- (.*)$/m.exec(run.stdout) ?? [];
    ok(undo, formatRun(run));
    model.undo = { args: ["snapshot", ...undo.split(" ")], contents: await readHistory(model) };
  }
  return createRule(request, [...unfinished, run]);
}

/** Reads what the plans have told the operator. */
function createRule({ contents, prefix }: Restore, runs: readonly Run[]): DataRule {
  const lines = runs.flatMap(({ progress }) => progress);
  const sum = (pattern: RegExp): number =>
    lines.reduce((total, { text }) => total + Number(pattern.exec(text)?.[1]?.replaceAll(",", "") ?? 0), 0);

  return restores({
    snapshot: contents,
    prefix,
    plannedAt: lines.findLast(({ text }) => /^Restore .* from /.test(text))?.at ?? Infinity,
    announced: {
      deleted: sum(/([\d,]+) keys? created since will be deleted/),
      overwritten: sum(/([\d,]+) keys? changed since/),
    },
  });
}
