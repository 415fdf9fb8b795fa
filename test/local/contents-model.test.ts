import { deepEqual, equal, ok } from "assert/strict";
import fc from "fast-check";
import type { ConsulClient } from "../../lib/consul/api/client";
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
  /** Makes every value unique. */
  clock: number;
}

const key = fc.constantFrom("config/a", "config/b", "config/x/a", "config/x/b", "config/y/a");
const folder = fc.constantFrom<Folder>("main", "orders", "billing");
const stack = fc.constantFrom<Stack>("servers", "agents");
const event = fc.oneof(
  { weight: 4, arbitrary: fc.record({ type: fc.constant("edit"), key, folder }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant("move"), key, folder }) },
  { weight: 3, arbitrary: fc.record({ type: fc.constantFrom("remove", "manual write", "manual delete"), key }) },
  {
    weight: 3,
    arbitrary: fc.record({
      type: fc.constantFrom("edit objects", "revert", "snapshot", "restore"),
      choice: fc.nat(99),
    }),
  },
  {
    weight: 7,
    arbitrary: fc.record({
      type: fc.constantFrom("up", "up", "push", "failed up", "killed up", "killed up"),
      stack,
      writes: fc.nat(4),
    }),
  },
);
type Event = typeof event extends fc.Arbitrary<infer T> ? T : never;
type SyncEvent = Extract<Event, { stack: Stack }>;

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
  const isManual = (value: string): boolean => value.startsWith("manual");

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

  async function runSync({ revision }: Model, { type, stack, writes }: SyncEvent): Promise<keyof typeof outcomes> {
    checkOut(revision, type === "failed up");
    const client = test.cluster.createDirectClient();
    const desired = loadStack(test.directory, stack, stacks[stack]);
    try {
      await sync(type === "killed up" ? dyingClient(client, writes) : client, desired, { force: type === "push" });
    } catch (error) {
      if (error instanceof Killed) return "killed";
      if (type === "failed up" && String(error).includes("Consul rejected")) return "failed";
      if (!(error instanceof PlanRejectedError) || type === "push") throw error;

      // Our own interrupted writes are never a reason for a conflict.
      for (const { action, live, reason = "" } of (await planSync(client, desired)).steps) {
        const isJustified = typeof live?.value === "string" && (isManual(live.value) || reason.startsWith("stack "));
        ok(action !== "conflict" || isJustified, error.message);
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
    const { keys, objects } = model.revision;
    model.history.push(structuredClone(model.revision));
    const before = await test.consul.keys();
    const outcome = await runSync(model, event);
    const after = await test.consul.keys();
    outcomes[outcome]++;

    for (const [name, value] of Object.entries(before)) {
      const wasEverDeclared = model.history.some((revision) => revision.keys.has(name));
      if (keys.has(name)) ok(name in after, `${name} is in a folder and was deleted`);
      if (!wasEverDeclared || (isManual(value) && event.type !== "push")) equal(after[name], value);
    }
    if (outcome === "conflict") deepEqual(after, before);
    if (outcome !== "succeeded") return;

    for (const [name, { folder, value }] of keys) if (stackOf[folder] === event.stack) equal(after[name], value);
    if (event.stack === "servers") {
      const instances = await test.consul.get<{ Address: string; ServiceID: string }[]>("catalog/service/pg");
      deepEqual(
        instances?.map(({ Address, ServiceID }) => [Address, ServiceID]),
        [[`db-${objects}`, `pg-${objects % 2}`]],
      );
      deepEqual((await test.consul.get("config/service-defaults/web"))?.Meta, { objects: String(objects) });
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
      case "restore":
        return snapshots[event.choice % snapshots.length]?.();
      default:
        return syncAndVerify(model, event);
    }
  }

  it("loses no declared or unmanaged key, and leaves no difference after a successful sync", async () => {
    const property = fc.property(fc.array(event, { minLength: 60, maxLength: 60 }), async (events) => {
      await test.reset();
      await test.consul.putKeys({ "config/x/unmanaged": "manual" });
      const model: Model = {
        revision: { keys: new Map(), objects: 0 },
        history: [],
        snapshots: [await test.consul.snapshot()],
        clock: 0,
      };
      for (const event of events) await apply(model, event);

      // Nothing that a stack wrote is orphaned.
      model.revision.keys.clear();
      for (const stack of ["servers", "agents"] as const) {
        await syncAndVerify(model, { type: "push", stack, writes: 0 });
      }
      deepEqual(
        Object.values(await test.consul.keys()).filter((value) => !isManual(value)),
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
    console.log(`      syncs: ${JSON.stringify(outcomes)}`);
    ok(Object.values(outcomes).every((count) => count > 0));
  });
});
