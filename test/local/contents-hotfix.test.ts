import { deepEqual, doesNotMatch, equal, match, ok, partialDeepStrictEqual, rejects } from "assert/strict";
import { join } from "path";
import { diff } from "../../cli/commands/contents/diff";
import { pull } from "../../cli/commands/contents/pull";
import { push } from "../../cli/commands/contents/push";
import { select } from "../../cli/commands/contents/selection";
import { assertContentsCanSync } from "../../cli/deployment/contents";
import type { Deployment } from "../../cli/deployment/deployment";
import type { sync } from "../../lib/contents/sync";
import { syncContents } from "../../lib/update/changes/data";
import { checkOutOrSkip } from "../support/engine/project";
import { formatOrders, ordersKey, withReferences } from "../support/fixtures/orders-document";
import { useContentsCluster } from "../support/local/contents-cluster";
import { app, loadStack, StackSettings } from "../support/project/contents-project";
import { Files, writeFiles } from "../support/project/files";

describe("a team's document in the contents sync", () => {
  const test = useContentsCluster({ servers: 1 });
  const path = `kv/${ordersKey}`;
  const file = `main/${path}`;
  const cartKey = "config/cart/data";
  const cartFile = `main/kv/${cartKey}`;

  let settings: StackSettings;
  beforeEach(() => (settings = { contents: "main" }));

  const edit = (files: Files): void => writeFiles(test.directory, files);
  const read = async (key = ordersKey): Promise<string | undefined> => (await test.consul.keys())[key];
  const hotfix = (text: string): Promise<unknown> => test.consul.putKeys({ [ordersKey]: text });

  /** Edits the checkout and runs the step of `pulumi up`. @returns its warnings */
  async function up(files: Files = {}, stack = "prod"): Promise<string> {
    edit(files);
    const warnings: string[] = [];
    const log = { warn: (text: string) => void warnings.push(text), info: () => undefined, progress: () => undefined };
    const desired = loadStack(test.directory, stack, settings);
    await syncContents({ log }, "contents", test.cluster.createDirectClient(), desired, {});
    return warnings.join("\n");
  }

  function openContext(...paths: string[]) {
    const desired = loadStack(test.directory, "prod", settings);
    return { client: test.cluster.createDirectClient(), desired, selection: select(desired, paths, []) };
  }

  async function showDiff(): Promise<{ status: number | undefined; text: string }> {
    const [result] = await diff(openContext(), false);
    return { status: result?.status, text: result?.lines.join("\n") ?? "" };
  }

  describe("with a hotfix", () => {
    const raised = formatOrders({ poolSize: "50" });
    beforeEach(async () => {
      await up({ [file]: formatOrders(), [cartFile]: "limit: 1" });
      await hotfix(raised);
    });

    it("stays through another team's updates, each of which warns, and is still drift", async () => {
      for (const limit of ["limit: 2", "limit: 3"]) {
        match(await up({ [cartFile]: limit }), /have not changed:\n {2}kv\/config\/orders\/data: changed in Consul/);
        deepEqual(await test.consul.keys(), { [ordersKey]: raised, [cartKey]: limit });
      }
      const differences = [{ path, consul: "has something else", action: "keep" }];
      partialDeepStrictEqual(await diff(openContext(), true), [{ status: 1, json: { differences } }]);
    });

    it("is a conflict once its file changes or is removed", async () => {
      await up();
      await rejects(up({ [file]: formatOrders({ paymentTimeout: "5s" }) }), /data \(changed in Consul\)/);
      await rejects(up({ [file]: null }), /removed from the folder, but changed in Consul/);
      equal(await read(), raised);
    });

    it("is managed again after a pull, so that a revert rolls it back", async () => {
      await up();
      await pull(openContext(path), true);
      equal(await up(), "");

      await up({ [file]: formatOrders() });
      equal(await read(), formatOrders());
    });

    it("stays if the file moves to another stack", async () => {
      const agents = { serversStack: "prod", apps: [app("orders")] };
      await up({ [file]: null, [`orders/${path}`]: formatOrders(), "Pulumi.agents.yaml": { config: agents } });

      settings = agents;
      match(await up({}, "agents"), /have not changed:\n {2}kv\/config\/orders\/data/);
      equal(await read(), raised);
    });
  });

  it("keeps the hotfix of an entry, and never overwrites that of a node through another service", async () => {
    const entry = { Kind: "service-resolver", Name: "orders", ConnectTimeout: "5s" };
    const service = (Service: string, Address = "db-1.example") => ({ Node: "db", Address, Service: { Service } });
    await up({ "main/entries/orders.json": entry, "main/services/pg.json": service("pg") });
    await test.consul.put("config", { ...entry, ConnectTimeout: "9s" });
    await test.consul.put("catalog/register", service("pg", "db-2.example"));

    match(await up({ [file]: formatOrders() }), /service-resolver\/orders: changed.*\n {2}services\/db\/pg: changed/);
    await rejects(up({ "main/services/replica.json": service("replica") }), /another service of its node/);
    equal((await test.consul.get("config/service-resolver/orders"))?.ConnectTimeout, "9s");
    match(JSON.stringify(await test.consul.get("catalog/node/db")), /db-2\.example/);
  });

  describe("after a push that is not committed", () => {
    const committed = { [file]: formatOrders(), [cartFile]: "limit: 1", "main/kv/config/search/data": null };
    const pushed = formatOrders({ poolSize: "50" });
    const pushAll = (files: Files) => (edit(files), push(openContext("kv"), true));
    beforeEach(() => up(committed));

    it("keeps what it changed, added and deleted, until the commit is deployed", async () => {
      const changes = { [file]: pushed, [cartFile]: null, "main/kv/config/search/data": "limit: 9" };
      await pushAll(changes);
      equal((await showDiff()).status, 0);

      for (let i = 0; i < 2; i++) equal((await up(committed)).match(/ by `contents push`/g)?.length, 3);
      deepEqual(await test.consul.keys(), { [ordersKey]: pushed, "config/search/data": "limit: 9" });
      match((await showDiff()).text, /3 differ/);

      equal(await up(changes), "");
      equal(await up(committed), "");
      deepEqual(await test.consul.keys(), { [ordersKey]: formatOrders(), [cartKey]: "limit: 1" });
    });

    it("keeps the last of two pushes, and stops at another change of the file", async () => {
      await pushAll({ [file]: formatOrders({ poolSize: "30" }) });
      await pushAll({ [file]: pushed });

      await up(committed);
      await rejects(up({ [file]: formatOrders({ paymentTimeout: "5s" }) }), /changed by `contents push`/);
      equal(await read(), pushed);
    });

    it("keeps a hotfix that was pulled and pushed again", async () => {
      await hotfix(pushed);
      await pushAll({ [file]: pushed });
      await up(committed);
      equal(await read(), pushed);
    });

    it("lets updates write again once the committed file is pushed", async () => {
      await pushAll({ [file]: pushed });
      await pushAll(committed);

      const next = formatOrders({ paymentTimeout: "5s" });
      equal(await up({ [file]: next }), "");
      equal(await read(), next);
    });
  });

  describe("with secrets of the stack", () => {
    const raise = async (): Promise<unknown> => hotfix((await read())?.replace("size: 10", "size: 50") ?? "");
    const readError = (files: Files): Promise<string> => up(files).then(() => "no error", String);
    const useSecrets = (contentsSecrets: Record<string, string>) => (settings = { ...settings, contentsSecrets });

    beforeEach(async () => {
      useSecrets({ db: "hunter2-db", merchant: "hunter2" });
      await up({ [file]: formatOrders(withReferences) });
      await raise();
    });

    it("shows the line of a hotfix, with advice that works", async () => {
      const { text } = await showDiff();
      match(text, /password: \[secret\]\n.*hikari:\n {4}- +maximum-pool-size: 10\n {4}\+ +maximum-pool-size: 50/);
      const warning = await up();
      doesNotMatch(text + warning, /hunter|--overwrite/);
      match(warning, /copy the change into its file or secret, then run .* push prod 'kv\/config\/orders\/data'/);

      edit({ [file]: formatOrders({ ...withReferences, poolSize: "50" }) });
      await push(openContext(path), false);
      equal(await up(), "");
    });

    const changes: Record<string, [Record<string, string>, Files]> = {
      "both secrets have changed": [{ db: "hunter3-db", merchant: "hunter3" }, {}],
      "one reference and its secret are gone": [
        { db: "hunter2-db" },
        { [file]: formatOrders({ password: withReferences.password }) },
      ],
      "all references and secrets are gone": [{}, { [file]: formatOrders() }],
    };
    for (const [name, [secrets, files]] of Object.entries(changes)) {
      it(`shows the line of a conflict and no secret if ${name}`, async () => {
        useSecrets(secrets);
        for (const text of [await readError(files), (await showDiff()).text]) {
          match(text, /maximum-pool-size: 50/);
          match(text, /merchant: \[secret\]/);
          doesNotMatch(text, /hunter/);
        }
      });
    }

    it("masks an old secret that a restore of the key brings back", async () => {
      const old = (await read()) ?? "";
      useSecrets({});
      edit({ [file]: formatOrders() });
      await push(openContext(path), false);
      await up();

      await hotfix(old);
      const { text } = await showDiff();
      match(text, /maximum-pool-size: 50/);
      doesNotMatch(text, /hunter/);
    });
  });

  it("lets a rotation start with a hotfix, but not with a conflict", async () => {
    await up({ [file]: formatOrders() });
    await hotfix(formatOrders({ poolSize: "50" }));
    const consul = test.cluster.createDirectClient();
    const contents = join(test.directory, "main");
    const deployment = { name: "prod", project: "consul", settings: { contents }, consul } as Deployment;
    await assertContentsCanSync(deployment);

    // As after a restore from before the first sync, which no preview notices.
    await test.consul.request("DELETE", "kv/consul-contents/?recurse");
    await rejects(assertContentsCanSync(deployment), /already exists with a different value[^]*maximum-pool-size: 50/);
    equal(await test.consul.get("kv/consul-contents/?keys"), null);
  });

  it("warns once about a key that no application can read", async () => {
    settings = { ...settings, apps: ["orders", "cart"].map((name) => ({ name, preset: "spring", kv: { write: [] } })) };
    const names = ["orders", "orders,prod", "application", "ordrs", "cart-prod"];

    const warnings = await up(Object.fromEntries(names.map((name) => [`main/kv/config/${name}/data`, formatOrders()])));
    deepEqual(warnings.match(/(?<=can read )\S+\//g), ["config/cart-prod/", "config/ordrs/"]);
    match(warnings, /For a profile, use config\/cart,prod\//);
    equal(await up({ "main/kv/config/ordrs/data": formatOrders({ poolSize: "20" }) }), "");
  });

  it("opens a ledger of 0.12.0 whole, which in turn opens this release's", async function () {
    this.timeout("2m");
    const release = checkOutOrSkip(this, "45526310", test.directory);
    const old = {
      ...(require(join(release, "lib/contents/sync")) as { sync: typeof sync }),
      ...(require(join(release, "test/support/project/contents-project")) as { loadStack: typeof loadStack }),
    };
    const upWithOld = () =>
      old.sync(test.cluster.createDirectClient(), old.loadStack(test.directory, "prod", settings));

    settings = { ...settings, contentsSecrets: { db: "hunter2-db", merchant: "hunter2" } };
    const keys = Array.from({ length: 40 }, (_, i) => `config/service-${i}/data`);
    const documents = (poolSize: string): Files =>
      Object.fromEntries(keys.map((key) => [`main/kv/${key}`, formatOrders({ ...withReferences, poolSize })]));
    edit({ ...documents("10"), [file]: formatOrders(withReferences), [cartFile]: "limit: 1" });
    await upWithOld();
    await hotfix((await read())?.replace("size: 10", "size: 50") ?? "");

    // That release did not record where the secrets are.
    edit(documents("20"));
    const { text } = await showDiff();
    match(text, /maximum-pool-size: 50[^]*service-0\/data\n +\[secret\]\n/);

    const before = await test.consul.get<{ Key: string }[]>("kv/config/?recurse");
    match(await up(documents("10")), /have not changed:\n {2}kv\/config\/orders\/data: changed in Consul\nA change/);
    deepEqual(await test.consul.get("kv/config/?recurse"), before);
    edit(documents("20"));
    match((await showDiff()).text, /service-0\/data\n[^~]*maximum-pool-size: 20/);

    await up({ [cartFile]: null });
    equal(await read(cartKey), undefined);
    await push(openContext(path), false);
    edit(documents("30"));
    equal((await upWithOld()).written.length, keys.length);
    ok((await read(keys[0]))?.includes("maximum-pool-size: 30"));
  });
});
