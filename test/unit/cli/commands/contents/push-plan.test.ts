import { deepEqual, doesNotMatch, equal, match, rejects } from "assert/strict";
import { loadWithoutStack } from "../../../../../cli/commands/contents/check";
import { diffDirectly } from "../../../../../cli/commands/contents/diff";
import { planDirectPush, planPush } from "../../../../../cli/commands/contents/push-plan";
import { select } from "../../../../../cli/commands/contents/selection";
import type { Deployment } from "../../../../../cli/deployment/deployment";
import type { Plan } from "../../../../../cli/operation/steps";
import type { Send } from "../../../../../lib/consul/api/client";
import type { Command } from "../../../../../lib/consul/commands";
import type { OperationLock } from "../../../../../lib/consul/lock/operation-lock";
import { lockFlags } from "../../../../../lib/contents/runtime-state";
import { FakeKv } from "../../../../support/fakes/kv";
import { Files, writeFiles } from "../../../../support/project/files";
import { createTempDir } from "../../../../support/runner/temp-dir";

function openFolder(files: Files, paths: readonly string[]) {
  const folder = createTempDir();
  writeFiles(folder, files);
  const desired = { ...loadWithoutStack(folder, "prod"), owner: "consul/prod" };
  return { desired, selection: select(desired, paths, []) };
}

async function apply({ steps }: Plan): Promise<void> {
  for (const step of steps) await step.run(new AbortController().signal, {} as OperationLock);
}

const formatPreview = ({ output }: Plan): string => output?.preview.join("\n") ?? "";
const createFiles = (count: number): Files =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`kv/app/${i}`, "new"]));

describe("the plan of a push to a stack", () => {
  /** @returns also the keys that each safety snapshot has */
  async function plan(kv: FakeKv, files: Files, paths: readonly string[], canSave = true) {
    const snapshots: object[] = [];
    const host = { id: "i-1", name: "consul-1", status: "Running" };
    const run = (_: unknown, command: Command) => {
      const isSave = JSON.stringify(command).includes("snapshots/files.sh");
      if (isSave) snapshots.push(kv.values);
      const output = isSave && canSave ? "1\t1\t/snapshots/first.push.safety.snap" : "leader consul-1";
      return Promise.resolve(new Map([[host.id, { output }]]));
    };
    const servers = { platform: "ecs", list: () => Promise.resolve([host]), run };
    const deployment = { name: "prod", settings: { servers, gate: { skip: [] } }, servers } as unknown as Deployment;

    const client = { send: kv.send, runScript: () => Promise.resolve("") };
    return { plan: await planPush(deployment, { ...openFolder(files, paths), client }, { json: true }), snapshots };
  }

  for (const [change, files, after] of [
    ["overwrites", { "kv/limit": "5" }, { limit: "5" }],
    ["deletes", {}, {}],
  ] as const) {
    it(`asks, and takes a snapshot before it ${change} a key`, async () => {
      const kv = new FakeKv({ limit: "7" });
      const planned = await plan(kv, files, ["kv/limit"]);
      equal(planned.plan.output?.question, "Push to prod?");
      deepEqual(planned.snapshots, []);

      await apply(planned.plan);
      deepEqual({ snapshots: planned.snapshots, after: kv.values }, { snapshots: [{ limit: "7" }], after });
    });
  }

  it("writes nothing if the snapshot fails", async () => {
    const kv = new FakeKv({ limit: "7" });

    await rejects(apply((await plan(kv, { "kv/limit": "5" }, ["kv"], false)).plan), /did not save a safety snapshot/);
    deepEqual(kv.values, { limit: "7" });
  });

  it("needs neither to create keys, and names all 82", async () => {
    const planned = await plan(new FakeKv(), createFiles(82), ["kv"]);
    await apply(planned.plan);

    deepEqual([planned.plan.output?.question, planned.snapshots], [undefined, []]);
    equal(formatPreview(planned.plan).match(/kv\/app\//g)?.length, 82);
    equal(
      planned.plan.output
        ?.report("done")
        .lines.join("\n")
        .match(/kv\/app\//g)?.length,
      82,
    );
  });
});

describe("a push without a stack", () => {
  const plan = ({ send }: { send: Send }, files: Files, paths: readonly string[] = [], prune = false): Promise<Plan> =>
    planDirectPush({ ...openFolder(files, paths), send }, { json: true, prune });

  it("asks before it overwrites, says what it does not keep, and deletes nothing", async () => {
    const kv = new FakeKv({ "app/same": "1", "app/limit": "7", "app/other": "x" });
    const planned = await plan(kv, { "kv/app/same": "1", "kv/app/limit": "5", "kv/app/new": "2" });
    await apply(planned);

    equal(planned.output?.question, "Push to prod?");
    match(
      formatPreview(planned),
      /^To update:\n {2}kv\/app\/limit\nTo create:\n.*new\n.*no ledger and takes no snapshot/,
    );
    match(planned.output.report("done").lines.join("\n"), /Not deleted:\n {2}kv\/app\/other/);
    deepEqual(kv.values, { "app/same": "1", "app/limit": "5", "app/other": "x", "app/new": "2" });
  });

  it("deletes a key that is named, but no key under a prefix that is named", async () => {
    const kv = new FakeKv({ "app/old": "1", "app/older": "2", dir: "3", "dir/a": "4" });
    await apply(await plan(kv, {}, ["kv/app/old", "kv/dir"]));

    deepEqual(kv.values, { "app/older": "2", dir: "3", "dir/a": "4" });
    await rejects(plan(kv, {}, ["kv/app/old"]), /kv\/app\/old matches nothing/);
  });

  it("suggests the nearest of many similar paths", async () => {
    const files = { "kv/shop-1/data": "", "kv/shop-2/data": "" };

    await rejects(plan(new FakeKv(), files, ["kv/shop-2/dta"]), /Did you mean kv\/shop-2\/data\?/);
  });

  it("prunes under the prefix, except for locks and ignored keys", async () => {
    const kv = new FakeKv({ "app/a": "1", "app/old": "2", "app/state": "3", "app-2/b": "4" });
    kv.set("app/leader", "5", lockFlags[0]);
    await apply(await plan(kv, { "kv/app/a": "1", ".consulignore": "kv/app/state" }, ["kv/app"], true));

    deepEqual(kv.values, { "app/a": "1", "app/state": "3", "app-2/b": "4", "app/leader": "5" });
  });

  it("does not prune most keys, unless they are named", async () => {
    const kv = new FakeKv({ "app/a": "1", "app/b": "2", "app/c": "3" });
    await rejects(plan(kv, { "kv/app/a": "1" }, ["kv/app"], true), /refusing to delete 2 of the 3.*name each key/s);

    await apply(await plan(kv, { "kv/app/a": "1" }, ["kv/app/b", "kv/app/c"]));
    deepEqual(kv.values, { "app/a": "1" });
  });

  for (const [files, expected] of [
    [{ "kv/a": "${pulumi-secret:db}" }, /kv\/a: refers to a stack's secret/],
    [{ "entries/web.json": { Kind: "service-defaults", Name: "web" } }, /service-defaults\/web: is not a key/],
    [{ "kv/config/orders/data": "a:\n\tb: 1" }, /orders\/data: line 2/],
    [{ "kv/a..b": "1" }, /rename these keys/],
  ] as const) {
    it(`rejects ${Object.keys(files).join()}`, () => rejects(plan(new FakeKv(), files), expected));
  }

  it("names each key that the token may not write, and never shows a denied key as missing", async () => {
    const kv = new FakeKv({ "pay/a": "1", "shared/a": "1" });
    kv.isAllowed = (key, access) => key.startsWith("app/") || (key.startsWith("shared/") && access === "read");
    const files = { ...createFiles(70), "kv/pay/a": "1", "kv/shared/a": "2" };

    await rejects(plan(kv, files), /may not write these keys:\n {2}kv\/pay\/a\n {2}kv\/shared\/a\nNothing/);
    await rejects(plan(kv, {}, ["kv/pay/a"]), /may not write these keys:\n {2}kv\/pay\/a\n/);
    await rejects(
      diffDirectly({ ...openFolder(files, []), send: kv.send }, true),
      /may not read.*\n {2}kv\/pay\/a\nNo/,
    );
  });

  it("keeps a value that was written after the plan, unless it is the planned one", async () => {
    const kv = new FakeKv({ a: "1", b: "1" });
    const planned = await plan(kv, { "kv/a": "2", "kv/b": "2" });

    kv.set("b", "3");
    await rejects(apply(planned), /changed in Consul after the plan.*\n {2}kv\/b\nApplied before that: no changes/);
    deepEqual(kv.values, { a: "1", b: "3" });

    for (const key of ["a", "b"]) kv.set(key, "2");
    await apply(planned);
  });

  it("deletes only after its other writes have succeeded", async () => {
    const kv = new FakeKv({ "a/old": "1" });
    const files = { ...createFiles(128), "kv/a/new": "1" };
    const planned = await plan(kv, files, ["kv/a/old", "kv/a/new", "kv/app"]);

    kv.set("app/0", "other");
    await rejects(apply(planned), /kv\/app\/0/);
    deepEqual(kv.values, { "a/old": "1", "app/0": "other" });
  });

  it("is compared by diff, which counts the keys that only Consul has", async () => {
    const { send } = new FakeKv({ a: "1", b: "1", c: "1" });
    const [same] = await diffDirectly({ ...openFolder({ "kv/a": "1" }, []), send }, true);
    const [different] = await diffDirectly({ ...openFolder({ "kv/a": "1", "kv/b": "2" }, []), send }, true);

    deepEqual([same?.status, different?.status], [0, 1]);
    match(String(different?.lines.join("\n")), /1 differ.*\n {2}kv\/b\nOnly in Consul: 1$/);
    doesNotMatch(String(same?.lines.join("\n")), /differ/);
  });
});
