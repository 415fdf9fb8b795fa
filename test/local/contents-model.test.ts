import { deepEqual, equal, ok } from "assert/strict";
import fc from "fast-check";
import type { ConsulClient } from "../../lib/consul/api/client";
import type { ItemRef } from "../../lib/consul/kinds/model";
import { PlanRejectedError } from "../../lib/contents/guards";
import { isWrite } from "../../lib/contents/step";
import { planSync, sync } from "../../lib/contents/sync";
import { useContentsCluster } from "../support/local/contents-cluster";
import { app, loadStack } from "../support/project/contents-project";
import { writeFiles } from "../support/project/files";

// Random histories of two stacks with three folders, against real Consul. MODEL_SEED and MODEL_RUNS explore further.

const stacks = {
  servers: { contents: "main", apps: [app("orders")], contentsAllowDeletions: 100 },
  agents: { serversStack: "servers", apps: [app("billing")], contentsAllowDeletions: 100 },
};
type Stack = keyof typeof stacks;
const stackOf = { main: "servers", orders: "servers", billing: "agents" } as const;
type Folder = keyof typeof stackOf;

/** The declared keys, and a config entry and a service that both change with `objects`. */
interface Revision {
  readonly keys: Map<string, { readonly folder: Folder; readonly value: string }>;
  objects: number;
}

interface Model {
  revision: Revision;
  readonly history: Revision[];
  readonly snapshots: (() => Promise<void>)[];
  /** The values that were committed. */
  readonly committed: Set<string>;
  /** By key, the file that its stack's last update had, if no event since then makes that uncertain. */
  readonly deployed: Map<string, string>;
  /** Whether the entry and the service may be from a push that no update has adopted. */
  mayHavePushedObjects: boolean;
  /** Makes every value unique. */
  clock: number;
}

const keyNames = ["config/a", "config/b", "config/x/a", "config/x/b", "config/y/a"];
const key = fc.constantFrom(...keyNames);
const folder = fc.constantFrom<Folder>("main", "orders", "billing");
const stack = fc.constantFrom<Stack>("servers", "agents");
const event = fc.oneof(
  { weight: 3, arbitrary: fc.record({ type: fc.constant("edit"), key, folder }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant("move"), key, folder }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant("manual write"), key }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constantFrom("remove", "manual delete"), key }) },
  {
    weight: 3,
    arbitrary: fc.record({
      type: fc.constantFrom("edit objects", "revert", "snapshot", "restore"),
      choice: fc.nat(99),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      type: fc.constantFrom("uncommitted push", "uncommitted push", "uncommitted deletion", "commit Consul's value"),
      key,
      folder,
      isKilled: fc.boolean(),
    }),
  },
  {
    weight: 8,
    arbitrary: fc.record({
      type: fc.constantFrom("up", "up", "up", "push", "failed up", "killed up", "killed up"),
      stack,
      writes: fc.nat(4),
    }),
  },
);
type Event = typeof event extends fc.Arbitrary<infer T> ? T : never;
type SyncEvent = Extract<Event, { stack: Stack }>;
type PushEvent = Extract<Event, { isKilled: boolean }>;

class Killed extends Error {}

/** A client that dies after `writes` writes. Consul applies one more, whose response is lost. */
function dyingClient(client: ConsulClient, writes: number): ConsulClient {
  let left = writes;
  return {
    ...client,
    send: async (requests) => {
      const last = requests.findIndex(({ method, path, body }) => {
        const isWriteRequest = path.startsWith("txn") ? body?.includes('cas"') : method !== "GET";
        return isWriteRequest && left-- === 0;
      });
      if (last === -1) return client.send(requests);
      await client.send(requests.slice(0, last + 1));
      throw new Killed();
    },
  };
}

describe("the contents sync in random histories", function () {
  this.timeout(1_800_000);
  const test = useContentsCluster({ servers: 1 });
  const outcomes = { succeeded: 0, conflict: 0, failed: 0, killed: 0 };
  const kept = { manual: 0, pushed: 0 };

  function identify({ keys }: Revision, name: string): string {
    const file = keys.get(name);
    return file ? `${stackOf[file.folder]}: ${file.value}` : "";
  }

  function checkOut({ keys, objects }: Revision, withInvalidEntry: boolean): void {
    for (const name of Object.keys(stackOf)) writeFiles(test.directory, { [name]: null, [`${name}/.gitkeep`]: "" });
    writeFiles(test.directory, {
      ...Object.fromEntries([...keys].map(([name, { folder, value }]) => [`${folder}/kv/${name}`, value])),
      "Pulumi.servers.yaml": { config: stacks.servers },
      "Pulumi.agents.yaml": { config: stacks.agents },
      "main/entries/web.json": { Kind: "service-defaults", Name: "web", Protocol: "HTTP", Meta: { objects } },
      "main/services/pg.json": {
        Node: "db",
        Address: `db-${objects}`,
        Service: { ID: `pg-${objects % 2}`, Service: "pg" },
      },
      "main/entries/invalid.json": withInvalidEntry ? { Kind: "service-splitter", Name: "web" } : null,
    });
  }

  async function runSync(model: Model, { type, stack, writes }: SyncEvent): Promise<keyof typeof outcomes> {
    const { revision, deployed } = model;
    checkOut(revision, type === "failed up");
    const client = test.cluster.createDirectClient();
    const desired = loadStack(test.directory, stack, stacks[stack]);
    try {
      await sync(type === "killed up" ? dyingClient(client, writes) : client, desired, { force: type === "push" });
    } catch (error) {
      if (error instanceof Killed) return "killed";
      if (type === "failed up" && String(error).includes("Consul rejected")) return "failed";
      if (!(error instanceof PlanRejectedError) || type === "push") throw error;

      const conflicts = (await planSync(client, desired)).steps.filter(({ action }) => action === "conflict");
      for (const { name, live, record, reason = "" } of conflicts) {
        // An update's own interrupted writes are never a reason for a conflict, and nor is a change on one side.
        const isEdited = typeof live?.value === "string" && !live.value.startsWith("edit");
        const isFromUpdate = !isEdited && record?.beforePush === undefined;
        ok(!isFromUpdate || /^stack |contents push/.test(reason), error.message);
        ok(!deployed.has(name) || deployed.get(name) !== identify(revision, name), error.message);
      }
      return "conflict";
    }

    const { steps } = await planSync(client, desired);
    deepEqual(
      steps.filter((step) => isWrite(step) || step.action === "conflict"),
      [],
    );
    return "succeeded";
  }

  async function syncAndVerify(model: Model, event: SyncEvent): Promise<void> {
    const { revision, committed, deployed } = model;
    const { keys, objects } = revision;
    model.history.push(structuredClone(revision));
    for (const { value } of keys.values()) committed.add(value);
    const before = await test.consul.keys();
    const outcome = await runSync(model, event);
    const after = await test.consul.keys();
    outcomes[outcome]++;

    for (const [name, value] of Object.entries(before)) {
      const wasEverDeclared = model.history.some((revision) => revision.keys.has(name));
      if (keys.has(name)) ok(name in after, `${name} is in a folder and was deleted`);
      if (event.type === "push" ? !wasEverDeclared && value.startsWith("manual") : !committed.has(value)) {
        equal(after[name], value, `${name} had a value that was never committed`);
      }
    }
    if (outcome === "conflict") {
      deepEqual(after, before);
      return;
    }

    const wasDeployed = new Map(deployed);
    for (const [name, file] of deployed) if (file !== identify(revision, name)) deployed.delete(name);
    if (outcome !== "succeeded") return;

    for (const [name, { folder, value }] of keys) {
      if (stackOf[folder] !== event.stack) continue;

      if (after[name] !== value) {
        ok(event.type !== "push" && after[name] === before[name], `${name} was not written`);
        ok((wasDeployed.get(name) ?? value).endsWith(value), `the new file of ${name} was skipped without an error`);
        kept[after[name]?.startsWith("manual") ? "manual" : "pushed"]++;
      } else if (event.type === "push") deployed.delete(name);
      else deployed.set(name, identify(revision, name));
    }
    if (event.stack !== "servers") return;

    // An update cannot tell a push that was reverted from one that is not committed.
    const { Meta } = (await test.consul.get<{ Meta: { objects: string } }>("config/service-defaults/web")) ?? {};
    const stored = Number(Meta?.objects);
    ok(stored === objects || (event.type !== "push" && model.mayHavePushedObjects), "the objects were not written");
    model.mayHavePushedObjects = event.type === "push" || stored !== objects;

    const instances = await test.consul.get<{ Address: string; ServiceID: string }[]>("catalog/service/pg");
    deepEqual(
      instances?.map(({ Address, ServiceID }) => [Address, ServiceID]),
      [[`db-${stored}`, `pg-${stored % 2}`]],
    );
  }

  /** Pushes one key from a checkout whose edit the other checkouts never get. */
  async function pushUncommitted(model: Model, { type, key, folder, isKilled }: PushEvent): Promise<void> {
    const draft = structuredClone(model.revision);
    const file = { folder, ...draft.keys.get(key), value: `pushed ${model.clock}` };
    if (type === "uncommitted deletion") draft.keys.delete(key);
    else draft.keys.set(key, file);
    checkOut(draft, false);

    const stack = stackOf[file.folder];
    const client = test.cluster.createDirectClient();
    const options = { force: true, isSelected: ({ name }: ItemRef) => name === key };
    const desired = loadStack(test.directory, stack, stacks[stack]);
    if (isKilled) {
      await sync(dyingClient(client, 0), desired, options).catch((error: unknown) => ok(error instanceof Killed));
    } else {
      await sync(client, desired, options);
    }
  }

  async function apply(model: Model, event: Event): Promise<unknown> {
    const { revision, history, snapshots } = model;
    const time = ++model.clock;

    switch (event.type) {
      case "edit":
        return revision.keys.set(event.key, {
          folder: event.folder,
          ...revision.keys.get(event.key),
          value: `edit ${time}`,
        });
      case "move":
        return revision.keys.set(event.key, {
          value: `edit ${time}`,
          ...revision.keys.get(event.key),
          folder: event.folder,
        });
      case "remove":
        return revision.keys.delete(event.key);
      case "edit objects":
        return (revision.objects = time);
      case "revert":
        return (model.revision = structuredClone(history[event.choice % history.length] ?? revision));
      case "manual write":
        return test.consul.putKeys({ [event.key]: `manual ${time}` });
      case "manual delete":
        return test.consul.request("DELETE", `kv/${event.key}`);
      case "snapshot":
        return snapshots.push(await test.consul.snapshot());
      case "uncommitted push":
      case "uncommitted deletion":
        return pushUncommitted(model, event);
      case "commit Consul's value": {
        const value = (await test.consul.keys())[event.key];
        return value && revision.keys.set(event.key, { folder: event.folder, ...revision.keys.get(event.key), value });
      }
      case "restore":
        model.deployed.clear();
        model.mayHavePushedObjects = true;
        return snapshots[event.choice % snapshots.length]?.();
      default:
        return syncAndVerify(model, event);
    }
  }

  it("overwrites no value that was never committed, and stops only at a change on both sides", async () => {
    const property = fc.property(fc.array(event, { minLength: 60, maxLength: 60 }), async (events) => {
      await test.reset();
      await test.consul.putKeys({ "config/x/unmanaged": "manual" });
      const model: Model = {
        revision: { keys: new Map(), objects: 0 },
        history: [],
        snapshots: [await test.consul.snapshot()],
        committed: new Set(),
        deployed: new Map(),
        mayHavePushedObjects: false,
        clock: 0,
      };
      for (const [i, key] of keyNames.slice(1).entries()) {
        await apply(model, { type: "edit", key, folder: i % 2 === 0 ? "main" : "billing" });
      }
      for (const stack of ["servers", "agents"] as const) await apply(model, { type: "up", stack, writes: 0 });
      for (const event of events) await apply(model, event);

      // Nothing that an update wrote is orphaned.
      model.revision.keys.clear();
      for (const stack of ["servers", "agents"] as const) {
        await syncAndVerify(model, { type: "push", stack, writes: 0 });
      }
      deepEqual(
        Object.values(await test.consul.keys()).filter((value) => value.startsWith("edit")),
        [],
      );
    });

    const { MODEL_SEED = 1, MODEL_RUNS = 5 } = process.env;
    await fc.assert(property, {
      seed: Number(MODEL_SEED),
      numRuns: Number(MODEL_RUNS),
      endOnFailure: true,
      noDefaultPlugins: true,
      plugins: [fc.defaultReporter({ includeErrorInReport: true })],
    });
    console.log(`      syncs: ${JSON.stringify(outcomes)}, hotfixes kept: ${JSON.stringify(kept)}`);
    ok(Object.values({ ...outcomes, ...kept }).every((count) => count > 0));
  });
});
