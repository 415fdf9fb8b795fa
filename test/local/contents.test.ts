import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { createHash, randomUUID } from "crypto";
import { diff } from "../../cli/commands/contents/diff";
import { push } from "../../cli/commands/contents/push";
import { select } from "../../cli/commands/contents/selection";
import { createLocalClient, createLocalTransport, getLocalServers } from "../../cli/local-cluster/contents";
import { buildAppRules, buildGrantObjects } from "../../lib/consul/acl/applications";
import type { ConsulClient } from "../../lib/consul/api/client";
import { renderInstanceCommand } from "../../lib/consul/commands";
import { releaseOwner, renameOwner } from "../../lib/contents/attach";
import { digestOf } from "../../lib/consul/kinds/model";
import { removeEmptyNodes } from "../../lib/contents/stores/services";
import { sync, SyncOptions, SyncResult } from "../../lib/contents/sync";
import { cloudAssistantLimits } from "../../lib/transport/encrypted-exchange";
import { useContentsCluster } from "../support/local/contents-cluster";
import { app, loadStack, StackSettings } from "../support/project/contents-project";
import { Files, writeFiles } from "../support/project/files";
import { isWeeklyRun } from "../support/runner/scope";

/** Text that does not compress. */
const noise = (label: string, length: number): string =>
  createHash("shake256", { outputLength: length }).update(label).digest("base64url").slice(0, length);

const generate = (count: number, entry: (i: number) => [string, string]): Record<string, string> =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => entry(i)));

describe("the contents sync on three servers", function () {
  this.timeout(900_000);
  const test = useContentsCluster({ servers: 3 });
  const servers = { contents: "main" };
  const agents = { serversStack: "org/consul/servers", apps: [app("orders")] };

  const client = (): ConsulClient => createLocalClient(getLocalServers(test.cluster));
  const edit = (files: Files): void => writeFiles(test.directory, files);
  const up = (stack: string, settings: StackSettings, options: SyncOptions = {}): Promise<SyncResult> =>
    sync(client(), loadStack(test.directory, stack, settings), options);
  beforeEach(() => edit({ "main/.gitkeep": "", "orders/.gitkeep": "" }));

  it("does not rewrite a key that moves between folders", async () => {
    const settings = { ...servers, apps: agents.apps };
    edit({ "main/kv/config/limit": "5" });
    await up("prod", settings);
    const before = await test.consul.get("kv/config/limit");

    for (const [from, to] of [
      ["main", "orders"],
      ["orders", "main"],
    ]) {
      edit({ [`${from}/kv`]: null, [`${to}/kv/config/limit`]: "5" });
      await up("prod", settings);
      deepEqual(await test.consul.get("kv/config/limit"), before);
    }
  });

  it("keeps a key that moves to a stack that is deployed later", async () => {
    edit({ "main/kv/config/limit": "5", "Pulumi.agents.yaml": { config: agents } });
    await up("servers", servers);
    edit({ "main/kv": null, "orders/kv/config/limit": "6" });

    match((await up("servers", servers)).kept[0]?.reason ?? "", /declared in .*orders/);
    deepEqual(await test.consul.keys(), { "config/limit": "5" });
    await up("agents", agents);
    deepEqual(await test.consul.keys(), { "config/limit": "6" });

    edit({ "orders/kv": null });
    await up("agents", agents);
    deepEqual(await test.consul.keys(), {});
  });

  it("deletes the keys that it has shared only after the other stack has released them", async () => {
    edit({ "orders/kv/config/a": "1", "orders/kv/config/b": "2" });
    await up("first", agents);
    await up("second", agents);

    edit({ "orders/kv/config/a": null });
    await up("second", agents);
    deepEqual(await test.consul.keys(), { "config/a": "1", "config/b": "2" });

    await releaseOwner(client().send, "consul/first");
    deepEqual(await test.consul.keys(), { "config/a": "1", "config/b": "2" });
    edit({ "orders/kv/config/b": null });
    await up("second", agents);
    deepEqual(await test.consul.keys(), { "config/a": "1" });
  });

  it("deletes a key whose move to another stack was interrupted and then abandoned", async () => {
    edit({ "main/kv/config/limit": "5", "Pulumi.agents.yaml": { config: agents } });
    await up("servers", servers);
    edit({ "main/kv": null, "orders/kv/config/limit": "6" });
    await up("servers", servers);
    // With an unknown token, the ledger records the intended write, and the write itself fails.
    await rejects(up("agents", agents, { tokens: { "app orders": randomUUID() } }), /ACL not found/);

    edit({ "orders/kv": null });
    await up("servers", servers);
    await up("agents", agents);
    await up("servers", servers);
    deepEqual(await test.consul.keys(), {});
  });

  it("neither deletes nor overwrites a key that a stack of another project manages", async () => {
    edit({ "main/kv/config/limit": "5", "orders/kv/config/limit": "6" });
    await up("servers", servers);
    await rejects(up("agents", agents), /stack consul\/servers manages it with a different value/);

    edit({ "main/kv": null, "orders/kv/config/limit": "5" });
    await up("agents", agents);
    await up("servers", servers);
    deepEqual(await test.consul.keys(), { "config/limit": "5" });
  });

  it("keeps the keys of a removed application, and ownership after a stack rename", async () => {
    edit({ "main/kv/a": "1", "orders/kv/config/limit": "5" });
    await up("old", { ...servers, apps: agents.apps });
    await renameOwner(client().send, "consul/old", "consul/new");
    edit({ "main/kv": null });
    await up("new", servers);
    deepEqual(await test.consul.keys(), { "config/limit": "5" });
  });

  it("does not mistake a node's name for the prefix of another node's ID", async () => {
    await test.consul.put("catalog/register", {
      ID: "dbdbdb48-2192-161a-0510-9bf59fe950b5",
      Node: "other",
      Address: "other.example",
    });
    ok(await test.consul.get("catalog/node/dbdbdb"));
    await removeEmptyNodes(client().send, ["dbdbdb"]);
    ok(await test.consul.get("catalog/node/other"));
  });

  it("writes an application's keys with its token", async () => {
    const token = "f1c70e5a-0000-4000-8000-000000000001";
    const rules = buildAppRules({ services: [], kv: { read: [], write: ["config/orders/"] } });
    await test.cluster.applyAcl(
      buildGrantObjects({ project: "consul", stack: "agents" }, [{ name: "orders", rules, secrets: [token] }]),
    );
    const tokens = { "app orders": token };

    edit({ "orders/kv/config/orders/a": "1" });
    await up("agents", agents, { tokens });
    edit({ "orders/kv": null, "orders/kv/config/billing/a": "1" });
    await rejects(up("agents", agents, { tokens }), /Permission denied/);
    deepEqual(await test.consul.keys(), { "config/orders/a": "1" });
  });

  it("does not overwrite a change made between the plan and the write", async () => {
    edit({ "main/kv/a": "1" });
    await up("servers", servers);
    edit({ "main/kv/a": "2" });

    const racing: ConsulClient = {
      ...client(),
      send: async (requests) => {
        if (requests.some(({ body }) => body?.includes('"cas"'))) await test.consul.putKeys({ a: "manual" });
        return client().send(requests);
      },
    };
    await rejects(sync(racing, loadStack(test.directory, "servers", servers)), /changed in Consul/);
    deepEqual(await test.consul.keys(), { a: "manual" });
  });

  it("changes one of 10,000 keys in at most 10 Cloud Assistant commands, whatever else Consul has", async () => {
    const transport = createLocalTransport(getLocalServers(test.cluster));
    let commands = 0;
    const run: typeof transport.run = (nodes, command, seconds) => {
      commands++;
      ok(Buffer.from(renderInstanceCommand(command)).toString("base64").length <= 18 * 1024);
      return transport.run(nodes, command, seconds);
    };
    const counting = createLocalClient(getLocalServers(test.cluster), {
      transport: { ...transport, run },
      limits: cloudAssistantLimits,
    });
    const context = () => {
      const desired = loadStack(test.directory, "servers", servers);
      return { client: counting, desired, selection: select(desired, ["kv"], []) };
    };
    const measure = async <T>(name: string, limit: number, work: () => Promise<T>): Promise<T> => {
      commands = 0;
      const result = await work();
      console.log(`      ${name}: ${commands} commands`);
      ok(commands <= limit);
      return result;
    };

    // Even with the shorter values, either set of keys is several times as much as ten commands can carry.
    const [ownLength, otherLength] = isWeeklyRun ? [500, 2000] : [100, 200];
    await test.consul.putKeys(
      generate(10_000, (i) => [`config/${i % 100}/other-${i}`, noise(`other ${i}`, otherLength)]),
    );
    edit(generate(10_000, (i) => [`main/kv/config/${i % 100}/key-${i}`, noise(`own ${i}`, ownLength)]));
    await measure("first sync", Infinity, () => sync(counting, context().desired));
    await measure("no change", 1, () => sync(counting, context().desired));

    edit({ "main/kv/config/11/key-4711": "edited" });
    equal((await measure("diff", 10, () => diff(context(), true)))[0]?.status, 1);
    equal((await measure("one changed key", 10, () => sync(counting, context().desired))).written.length, 1);

    await test.consul.putKeys({ "config/11/key-4711": "manual" });
    await measure("push over drift", 10, () => push(context(), false));
    deepEqual(await test.consul.keys("config/11/key-4711"), { "config/11/key-4711": "edited" });

    const objects = (label: string) => {
      const Name = `name-${digestOf(label)}`;
      const Meta = { noise: noise(label, 500) };
      return {
        entry: { Kind: "service-defaults", Name, Meta },
        query: { Name, Service: { Service: "pg", ServiceMeta: Meta } },
        service: { Node: Name, Address: "db.example", Service: { Service: "pg", Meta } },
      };
    };
    for (let i = 0; i < 300; i++) {
      const { entry, query, service } = objects(`other ${i}`);
      await test.consul.put("config", entry);
      await test.consul.request("POST", "query", query);
      await test.consul.put("catalog/register", service);
    }
    const own = Array.from({ length: 5 }, (_, i) => objects(`own ${i}`));
    edit({
      "main/entries/all.json": own.map(({ entry }) => entry),
      "main/queries/all.json": own.map(({ query }) => query),
      "main/services/all.json": own.map(({ service }) => service),
    });
    await up("servers", servers);

    edit({ "main/kv/config/11/key-4711": "edited again" });
    const { written } = await measure("one changed key, with objects", 10, () => sync(counting, context().desired));
    equal(written.length, 1);
  });

  it("converges with concurrent runs while the leader is lost", async () => {
    const keys = generate(300, (i) => [`config/${i}`, String(i)]);
    edit(generate(300, (i) => [`${i % 2 === 0 ? "main" : "orders"}/kv/config/${i}`, String(i)]));
    const leader = await test.cluster.waitForLeader();

    let killed: Promise<void> | undefined;
    const options = { progress: (): void => void (killed ??= test.cluster.kill(leader)) };
    await Promise.all([
      up("servers", servers, options),
      up("servers", servers, options),
      up("agents", agents, options),
    ]);
    await killed;
    test.cluster.start(leader);
    await test.cluster.waitUntilReady();

    deepEqual(await test.cluster.waitFor("Consul does not respond", () => test.consul.keys()), keys);
    deepEqual((await up("servers", servers)).written, []);
  });
});
