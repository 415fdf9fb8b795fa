// Which values each key may have after an operation. Undefined stands for an absent key.

import type { History, Values, Write } from "./writer";

type Value = string | undefined;

export interface DataRule {
  /** Keys to check, besides those that the history or the cluster has. */
  readonly keys: readonly string[];
  allow(key: string, history: History): Value[];
  /** How many keys the plan announced to delete and to overwrite. */
  readonly announced?: { readonly deleted: number; readonly overwritten: number } | undefined;
}

export interface RestoreFacts {
  /** The history during which the snapshot was taken. It holds some moment of that. */
  readonly snapshot: History;
  /** From --kv-prefix, which deletes nothing. */
  readonly prefix: string | undefined;
  /** When the plan was shown. The cluster had been captured by then. */
  readonly plannedAt: number;
  readonly announced?: DataRule["announced"];
}

/** The key's verified value, followed by those that were written since. */
function listVersions({ verified, writes }: History, key: string): Write[] {
  return [{ key, value: verified.get(key), sentAt: -Infinity }, ...writes.filter((write) => write.key === key)];
}

function getLatest(history: History, key: string): Write {
  return listVersions(history, key).reduce((_, later) => later);
}

function listKeys({ verified, writes }: History): string[] {
  return [...verified.keys(), ...writes.map(({ key }) => key)];
}

export const keepsEveryWrite: DataRule = { keys: [], allow: (key, history) => [getLatest(history, key).value] };

export function restores({ snapshot, prefix, plannedAt, announced }: RestoreFacts): DataRule {
  const allow = (key: string, history: History): Value[] => {
    const latest = getLatest(history, key);
    if (!key.startsWith(prefix ?? "") || latest.sentAt > plannedAt) return [latest.value];

    const saved = listVersions(snapshot, key).map(({ value }) =>
      prefix === undefined ? value : (value ?? latest.value),
    );
    const mayFollowCapture = history.writes.includes(latest);
    return mayFollowCapture ? [...saved, latest.value] : saved;
  };
  return { keys: listKeys(snapshot), allow, announced };
}

/** The verified values had reached the survivor. Of the writes before `lostAt`, any number of the last may be lost. */
export function losesUnreplicatedWrites(lostAt: number): DataRule {
  const allow = (key: string, history: History): Value[] => {
    const latest = getLatest(history, key);
    return latest.sentAt > lostAt ? [latest.value] : listVersions(history, key).map(({ value }) => value);
  };
  return { keys: [], allow };
}

/** @returns how the cluster's values break the rule. Empty if they do not. */
export function findViolations(rule: DataRule, history: History, actual: Values): string[] {
  const keys = [...new Set([...rule.keys, ...listKeys(history), ...actual.keys()])];
  const format = (value: Value): string => value ?? "absent";

  const violations = keys.flatMap((key) => {
    const allowed = rule.allow(key, history);
    if (allowed.includes(actual.get(key))) return [];
    return [`${key} is ${format(actual.get(key))}, and must be ${allowed.map(format).join(" or ")}`];
  });
  if (rule.announced === undefined) return violations;

  const lost = keys.filter((key) => ![undefined, actual.get(key)].includes(getLatest(history, key).value));
  const overwritten = lost.filter((key) => actual.has(key)).length;
  const deleted = lost.length - overwritten;
  if (deleted > rule.announced.deleted || overwritten > rule.announced.overwritten) {
    violations.push(
      `the plan announced ${JSON.stringify(rule.announced)}, not ${JSON.stringify({ deleted, overwritten })}`,
    );
  }
  return violations;
}
