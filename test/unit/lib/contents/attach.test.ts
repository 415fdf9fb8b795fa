import { deepEqual } from "assert/strict";
import type { Request, Send } from "../../../../lib/consul/api/client";
import { attachFolder, releaseOwner, renameOwner } from "../../../../lib/contents/attach";
import type { DesiredState } from "../../../../lib/contents/desired";
import { allShards, LedgerRecord, loadLedger, saveLedger } from "../../../../lib/contents/ledger";
import type { Operation } from "../../../../lib/contents/transactions";

/** Consul's transactions, for one writer. */
function createKv(): Send {
  const values = new Map<string, string | undefined>();

  function run({ body }: Request): { status: number; text: string } {
    const operations = (JSON.parse(String(body)) as { KV: Operation }[]).map(({ KV }) => KV);
    const Errors = operations.flatMap(({ Verb, Key }, OpIndex) =>
      Verb === "get" && !values.has(Key) ? { OpIndex, What: `key "${Key}" doesn't exist` } : [],
    );
    if (Errors.length > 0) return { status: 409, text: JSON.stringify({ Errors }) };

    for (const { Verb, Key, Value } of operations) {
      if (Verb === "cas") values.set(Key, Value);
      if (Verb === "delete-cas") values.delete(Key);
    }
    const Results = operations
      .filter(({ Key }) => values.has(Key))
      .map(({ Key }) => ({ KV: { Key, Value: values.get(Key), ModifyIndex: 1 } }));
    return { status: 200, text: JSON.stringify({ Results }) };
  }

  return (requests) => Promise.resolve(requests.map((request) => ({ request, ...run(request) })));
}

const describeRecord = (owner: string, name: string, folder = "main"): LedgerRecord => ({
  owner,
  kind: "keys",
  name,
  folder,
});

/** @returns the records afterwards, as `OWNER NAME FOLDER` */
async function changeLedger(
  records: readonly LedgerRecord[],
  change: (send: Send) => Promise<unknown>,
): Promise<string[]> {
  const send = createKv();
  await saveLedger(send, { records: [], indexes: new Map() }, records);
  await change(send);
  return (await loadLedger(send, allShards)).records
    .map(({ owner, name, folder }) => `${owner} ${name} ${folder}`)
    .sort();
}

describe("the records in the contents ledger", () => {
  const others = [describeRecord("green", "a"), describeRecord("green", "b")];
  const othersAfter = ["green a main", "green b main"];

  it("of other stacks, and of moved items, stay when a stack loses its last folder", async () => {
    const records = [
      ...others,
      describeRecord("blue", "a"),
      { ...describeRecord("blue", "moved"), moved: true } as const,
    ];

    deepEqual(await changeLedger(records, (send) => releaseOwner(send, "blue")), ["blue moved main", ...othersAfter]);
  });

  it("follow a renamed stack, unless it has a newer one for that item", async () => {
    const records = [
      ...others,
      describeRecord("blue", "a"),
      describeRecord("blue", "b"),
      describeRecord("cyan", "b", "newer"),
    ];

    deepEqual(await changeLedger(records, (send) => renameOwner(send, "blue", "cyan")), [
      "cyan a main",
      "cyan b newer",
      ...othersAfter,
    ]);
  });

  it("of a newly attached folder are only those that it declares, so that its first sync deletes nothing", async () => {
    const describeItem = (name: string) => ({ kind: "keys", name, value: "1", folder: "main", secret: false }) as const;
    const desired = {
      owner: "blue",
      items: [describeItem("declared")],
      elsewhere: new Map(),
    } as unknown as DesiredState;
    const records = [...others, describeRecord("blue", "undeclared"), describeRecord("blue", "c", "app orders")];
    const legacy = ["declared", "only in format 1"].map(describeItem);

    deepEqual(await changeLedger(records, (send) => attachFolder(send, desired, "main", legacy)), [
      "blue c app orders",
      "blue declared main",
      ...othersAfter,
    ]);
  });
});
