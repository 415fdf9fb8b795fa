import { equal } from "assert/strict";
import { idOf } from "../../../../lib/consul/kinds/model";
import type { DesiredState } from "../../../../lib/contents/desired";
import type { LedgerRecord } from "../../../../lib/contents/ledger";
import { PlanOptions, planSteps } from "../../../../lib/contents/plan";
import { confirmedRecord, pendingRecord, pushedRecord } from "../../../../lib/contents/records";
import type { Decision, ItemState } from "../../../../lib/contents/step";

const key = { kind: "keys", name: "config/limit", folder: "main" } as const;
const withValue = (value: string) => ({ ...key, value, secret: false });
const writtenBy = (owner: string, value = "1") => confirmedRecord(owner, withValue(value), withValue(value));

interface Case {
  /** By default, this stack has written the live value, and no longer declares the key. */
  readonly item?: Partial<ItemState>;
  readonly others?: readonly LedgerRecord[];
  readonly options?: PlanOptions;
  readonly desired?: object;
}

const describeFolder = (isListed: boolean) => ({
  id: "main",
  ignoredIds: new Set(),
  ignore: { isListed: () => isListed, reasonFor: () => undefined },
});

function decide({ item, others = [], options = {}, desired }: Case): Decision["action"] | undefined {
  const stack = {
    owner: "blue",
    folders: [describeFolder(false)],
    elsewhere: new Map(),
    ...desired,
  } as unknown as DesiredState;
  const state = { ...key, live: withValue("1"), record: writtenBy("blue"), ...item };
  return planSteps(stack, [state], others, options)[0]?.action;
}

const changed = { live: withValue("changed") };
const declared = { declared: withValue("2") };
const force = { force: true };
const unchanged = { declared: withValue("1") };
const pushed = { live: withValue("3"), record: pushedRecord(writtenBy("blue"), writtenBy("blue", "3")) };

const cases: Record<string, [Decision["action"], Case]> = {
  "that the stack wrote and has removed": ["delete", {}],
  "that was removed, but changed in Consul": ["conflict", { item: changed }],
  "that was removed and changed, if forced": ["delete", { item: changed, options: force }],
  "that was removed, without pruning": ["skip", { options: { prune: false } }],
  "that the stack never wrote, even if forced": ["release", { item: { record: undefined }, options: force }],
  "that the stack only tried to write": [
    "release",
    { item: { record: pendingRecord("blue", withValue("2"), {}) }, options: force },
  ],
  "that is unmanaged and named, if not forced": ["release", { item: { record: undefined }, options: { named: [key] } }],
  "that is unmanaged and named, if forced": [
    "delete",
    { item: { record: undefined }, options: { ...force, named: [key] } },
  ],
  "that another stack manages too": ["release", { others: [writtenBy("green")], options: force }],
  "that another stack has only tried to write": ["transfer", { others: [pendingRecord("green", withValue("1"), {})] }],
  "that another stack has given up": ["delete", { others: [{ ...writtenBy("green"), moved: true }] }],
  "that another stack declares": ["transfer", { desired: { elsewhere: new Map([[idOf(key), "green"]]) } }],
  "whose folder has left the settings": ["release", { desired: { folders: [] } }],
  "whose file is ignored": ["release", { desired: { folders: [describeFolder(true)] } }],
  "with a new value": ["update", { item: declared }],
  "with a new value, but changed in Consul": ["conflict", { item: { ...declared, ...changed } }],
  "with a new value and changed, if forced": ["update", { item: { ...declared, ...changed }, options: force }],
  "that was changed only in Consul": ["keep", { item: { ...unchanged, ...changed } }],
  "that was changed only in Consul, if forced": ["update", { item: { ...unchanged, ...changed }, options: force }],
  "that was deleted only in Consul": ["create", { item: { ...unchanged, live: undefined } }],
  "that was changed in Consul, and has moved here unchanged": [
    "keep",
    { item: { ...unchanged, ...changed, record: undefined }, others: [{ ...writtenBy("green"), moved: true }] },
  ],
  "that was pushed, with the file as it was": ["keep", { item: { ...unchanged, ...pushed } }],
  "that was pushed, with another new value": ["conflict", { item: { ...declared, ...pushed } }],
  "that was pushed and then committed": ["adopt", { item: { ...pushed, declared: withValue("3") } }],
  "that was pushed and then removed": ["conflict", { item: pushed }],
  "that a push has added": ["keep", { item: { record: pushedRecord(undefined, writtenBy("blue")) } }],
  "that a push has deleted": [
    "keep",
    { item: { ...unchanged, live: undefined, record: pushedRecord(writtenBy("blue")) } },
  ],
  "that is new, but has another stack's value": [
    "conflict",
    { item: { ...declared, record: undefined }, others: [writtenBy("green")] },
  ],
  "that is new, and has moved here": [
    "update",
    { item: { ...declared, record: undefined }, others: [{ ...writtenBy("green"), moved: true }] },
  ],
};

describe("the step for a key", () => {
  for (const [description, [action, situation]] of Object.entries(cases)) {
    it(`${description} is ${action}`, () => equal(decide(situation), action));
  }
});
