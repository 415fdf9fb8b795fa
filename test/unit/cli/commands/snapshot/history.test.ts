import { deepEqual, doesNotMatch, equal, match, rejects } from "assert/strict";
import { existsSync } from "fs";
import { writeFile } from "fs/promises";
import { mock } from "node:test";
import { delimiter } from "path";
import { getHistory } from "../../../../../cli/commands/snapshot/history";
import { runAction } from "../../../../../cli/commands/snapshot/run";
import { FakeCloud } from "../../../../../cli/offline/fake-cloud";
import { CommandBudget } from "../../../../../cli/snapshots/command-budget";
import { StoredSnapshot } from "../../../../../cli/snapshots/inventory";
import { Workspace } from "../../../../../cli/snapshots/workspace";
import type { ConsulClient, Send } from "../../../../../lib/consul/api/client";
import { encodeShard, shardKeyOf } from "../../../../../lib/contents/ledger";
import { parseSnapshotTime } from "../../../../../lib/snapshots/files";
import { FakeBucket } from "../../../../support/fakes/bucket";
import { fakePulumi } from "../../../../support/fakes/pulumi";
import { formatOrders, ordersKey } from "../../../../support/fixtures/orders-document";
import { serverNames, serverVersion } from "../../../../support/fixtures/quorum-samples";
import { buildSnapshot } from "../../../../support/fixtures/snapshot-file";
import { readConfigWithoutAddOns } from "../../../../support/program/edit";
import { useCleanupsPerTest } from "../../../../support/runner/cleanup";
import { createTempDir } from "../../../../support/runner/temp-dir";

describe("snapshot get --history", function () {
  this.timeout("1m");
  const defer = useCleanupsPerTest();
  let workspace: Workspace;
  let downloaded: string[];

  beforeEach(() => {
    mock.method(process.stderr, "write", () => true);
    workspace = new Workspace();
    downloaded = [];
  });

  afterEach(async () => {
    mock.restoreAll();
    await workspace.close();
  });

  function store(id: string, content: Buffer, bytes = content.length): StoredSnapshot {
    const download = (file: string): Promise<void> => {
      downloaded.push(id);
      return writeFile(file, content);
    };
    const readers = { countKeys: () => Promise.resolve(undefined), readIndex: () => Promise.resolve(NaN), download };
    const copy = { id, location: "consul-1", bytes, ...readers };
    return { id, taken: parseSnapshotTime(id), copies: [copy] };
  }

  /** One snapshot a day, from June 1. */
  function storeDaily(...values: (string | Buffer | undefined)[]): StoredSnapshot[] {
    return values.map((value, i) =>
      store(
        `2027060${i + 1}T061700Z-consul-1`,
        buildSnapshot({ db2: "other", ...(value !== undefined && { db: value }) }),
      ),
    );
  }

  function read(oldestFirst: readonly StoredSnapshot[], key = "db", options = {}) {
    return getHistory({ snapshots: oldestFirst.toReversed(), warnings: [] }, key, workspace, options);
  }

  it("lists each value with its times, also one that returns", async () => {
    const { exitCode, lines } = await read(
      storeDaily("a: 1\nb: 2\n", "a: 1\nb: 2\n", undefined, "a: 1\nb: 2\n", "", Buffer.of(0xff)),
    );

    equal(exitCode, 0);
    deepEqual(lines, [
      "2027-06-01T06:17:00Z to 2027-06-02T06:17:00Z (2 snapshots, up to 20270602T061700Z-consul-1):",
      "  a: 1",
      "  b: 2",
      "2027-06-03T06:17:00Z (1 snapshot, up to 20270603T061700Z-consul-1): missing",
      "2027-06-04T06:17:00Z (1 snapshot, up to 20270604T061700Z-consul-1): the same value",
      "2027-06-05T06:17:00Z (1 snapshot, up to 20270605T061700Z-consul-1): empty",
      "  @@ -1,2 +1,0 @@",
      "  -a: 1",
      "  -b: 2",
      "2027-06-06T06:17:00Z (1 snapshot, up to 20270606T061700Z-consul-1):",
      "  +(binary of 1 bytes, SHA-256 a8100ae6aa19...)",
      "Now: unknown, so a later change may be missing. With --from, the cluster is not queried",
    ]);
  });

  /** A cluster that answers every transaction with these keys. */
  function createCluster(keys: Record<string, string>): ConsulClient {
    const Results = Object.entries(keys).map(([Key, value]) => ({ KV: { Key, Value: btoa(value), Flags: 0 } }));
    const send: Send = (requests) =>
      Promise.resolve(requests.map((request) => ({ request, status: 200, text: JSON.stringify({ Results }) })));
    return { send } as ConsulClient;
  }

  it("ends with the live value, as a diff, and shows no old password or secret of the stack", async () => {
    const key = { kind: "keys", name: ordersKey } as const;
    const record = { ...key, owner: "consul/prod", folder: "main", secret: true, secretFields: ["merchant"] } as const;
    const version = (n: number, poolSize: string) => ({
      [ordersKey]: formatOrders({ password: `hunter${n}`, merchant: `hunter-m${n}`, poolSize }),
      [shardKeyOf(key)]: encodeShard([record]),
    });
    const snapshots = [1, 2].map((n) => store(`2027060${n}T061700Z-consul-1`, buildSnapshot(version(n, "10"))));

    const { exitCode, lines } = await read(snapshots, ordersKey, { consul: createCluster(version(2, "50")) });

    equal(exitCode, 0);
    const text = lines.join("\n");
    doesNotMatch(text, /hunter/);
    match(text, /\n {2}- +merchant: \[secret\]\n {2}\+ +merchant: \[secret\]\n/);
    match(text, /\nNow:\n {2}@@ -7,7 \+7,7 @@\n(.*\n){3} {2}- +maximum-pool-size: 10\n {2}\+ +maximum-pool-size: 50\n/);
    equal(text.match(/shutdown: graceful/g)?.length, 1);
  });

  it("masks a secret of the selected stack that no ledger records", async () => {
    const bucket = new FakeBucket();
    defer(() => bucket.stop());
    bucket.put("prod/20270601T061700Z-consul-1.snap", buildSnapshot({ db: "merchant: hunter-m1\npool: 10\n" }));

    const directory = createTempDir();
    const config = {
      ...readConfigWithoutAddOns("prod"),
      "consul:contentsSecrets": JSON.stringify({ merchant: "hunter-m1" }),
      "alicloud:accessKey": "key",
      "alicloud:secretKey": "secret",
    };
    fakePulumi(directory, config, { outputsVersion: 1, managementToken: "management" });
    const { PATH = "" } = process.env;
    process.env.PATH = `${directory}${delimiter}${PATH}`;
    defer(() => (process.env.PATH = PATH));

    const clients = {
      cloud: new FakeCloud({ names: serverNames, version: serverVersion }),
      consul: createCluster({ db: "merchant: hunter-m1\npool: 50\n" }),
      ossEndpoint: await bucket.listen(),
    };
    let output = "";
    await runAction("get", undefined, { stack: "prod", history: "db", ...clients }, (text) => (output += text));

    match(output, /\n {2}merchant: \[secret\]\n[^]*\nNow:\n[^]*\+pool: 50\n/);
    doesNotMatch(output, /hunter/);
  });

  for (const [description, use] of Object.entries({
    "a field": { secretFields: ["merchant"] },
    "the whole value": {},
  })) {
    it(`masks an old secret in ${description} from before and after the stack managed the key`, async () => {
      const key = { kind: "keys", name: ordersKey } as const;
      const ledger = { [shardKeyOf(key)]: encodeShard([{ ...key, owner: "a", folder: "b", secret: true, ...use }]) };
      const snapshots = [1, 2, 3, 4].map((n) => {
        const value = formatOrders({ merchant: "hunter2", paymentTimeout: `${n}s` });
        return store(`2027060${n}T061700Z-consul-1`, buildSnapshot({ [ordersKey]: value, ...(n === 2 && ledger) }));
      });

      const { lines } = await read(snapshots, ordersKey);

      doesNotMatch(lines.join("\n"), /hunter/);
    });
  }

  it("shows a key that is newer than every snapshot, and says if it cannot read the cluster", async () => {
    const snapshots = storeDaily("a");
    const newKey = await read(snapshots, "new", { consul: createCluster({ new: "1" }) });
    deepEqual(newKey.lines.slice(1), ["Now:", "  1"]);

    const { lines } = await read(snapshots, "db", { consul: { send: () => Promise.reject(new Error("No leader")) } });
    match(lines.at(-1) ?? "", /^Now: unknown, .* Cannot read the key from the cluster: No leader$/);
  });

  it("reads one snapshot of each scheduled run since a time", async () => {
    const followers = ["20270602T061730Z-consul-2.follower", "20270603T061730Z-consul-2.follower"];
    const snapshots = [...storeDaily("a", "b"), ...followers.map((id) => store(id, buildSnapshot({})))];

    await read(snapshots, "db", { since: new Date("2027-06-02") });

    deepEqual(downloaded, ["20270602T061700Z-consul-1", "20270603T061730Z-consul-2.follower"]);
  });

  it("goes on after a corrupt snapshot, and then fails", async () => {
    const { exitCode, lines } = await read([
      store("20270531T061700Z-consul-1", Buffer.from("garbage")),
      ...storeDaily("a"),
    ]);

    equal(exitCode, 1);
    match(
      lines.join("\n"),
      /^ {2}a\nNow: .*\nWarning: a change may be missing: 20270531T061700Z-consul-1 .* is corrupt/m,
    );
  });

  it("names the fix for an unknown key", async () => {
    const snapshots = storeDaily("a");

    await rejects(read(snapshots, "d"), /"d" is in none of 1 snapshot, only longer ones such as "db"/);
    await rejects(read(snapshots, "/db"), /Omit the leading slash/);
    await rejects(
      read(snapshots, "other"),
      /may be newer .* `npm run snapshot -- get 20270601T061700Z-consul-1 PREFIX\/`/,
    );
    await rejects(read([]), /no snapshot to read/);
  });

  it("names the newest snapshot if --since excludes them all", async () => {
    await rejects(
      read(storeDaily("a", "b"), "db", { since: new Date("2027-06-03") }),
      /the newest snapshot, 20270602T061700Z-consul-1, is older than --since/,
    );
  });

  it("copies nothing if that would exhaust the quota of Cloud Assistant", async () => {
    const snapshots = [1, 2, 3].map((day) => store(`2027060${day}T061700Z-consul-1`, Buffer.alloc(0), 20e6));
    const budget = new CommandBudget(() => Promise.resolve(5000));

    await rejects(read(snapshots, "db", { budget }), /60\.0 MB would be copied .* Read fewer with --since/);
    deepEqual(downloaded, []);
  });

  it("starts no further copy once the command has been interrupted, and leaves no file", async () => {
    const reading = read(storeDaily("a", "b", "c"));
    await new Promise(setImmediate);
    await workspace.close();

    await rejects(reading, { name: "AbortError" });
    deepEqual(
      { downloaded: downloaded.length, hasFiles: existsSync(workspace.path("")) },
      { downloaded: 1, hasFiles: false },
    );
  });
});
