import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { ChildProcess, execFile, spawn } from "child_process";
import { once } from "events";
import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { promisify } from "util";
import { Cluster, loopbackConfig, startCluster } from "../../cli/local-cluster/supervisor";
import { programDir } from "../../cli/project/paths";
import { buildAppRules, buildGrantObjects } from "../../lib/consul/application-acl";
import { ports } from "../../lib/consul/config";
import { resolvePodEnv } from "../support/local/app-pod";

const example = join(programDir, "examples/stack-typescript");
const port = 8080;
const tokens = {
  orders: "0de50000-0000-4000-8000-000000000001",
  "orders-config": "0de50000-0000-4000-8000-000000000002",
  shop: "0de50000-0000-4000-8000-000000000003",
};

/** Runs the example application as local processes, with the environment and tokens that its pods would have. */
describe("the example application", function () {
  this.timeout(600_000);
  const prefix = "127.35.0";
  let cluster: Cluster;
  let logs = "";
  const cleanups: (() => unknown)[] = [];

  before(async function () {
    this.timeout(1_800_000);
    const directory = mkdtempSync(join(tmpdir(), "consul-app-"));
    cleanups.push(() => rmSync(directory, { recursive: true, force: true }));
    cluster = await startCluster({ dir: directory, config: loopbackConfig(prefix, 3, 2) });
    cleanups.push(() => cluster.stop());

    // The grants that consul:apps creates for the example. See its README.
    const grant = (name: keyof typeof tokens, services: string[], read: string[], write: string[]) => ({
      name,
      rules: buildAppRules({ services, kv: { read, write } }),
      secrets: [tokens[name]],
    });
    const grants = [
      grant("orders", ["orders"], ["config/orders/"], []),
      grant("orders-config", [], [], ["config/orders/"]),
      grant("shop", ["shop"], ["config/shop/"], []),
    ];
    await cluster.applyAcl(buildGrantObjects({ project: "consul", stack: "test" }, grants));
  });
  after(async () => {
    for (const step of cleanups.reverse()) await step();
  });

  /** Starts the application as if it were a pod with this address on the given node. */
  async function start(name: keyof typeof tokens, node: string, pod: string): Promise<ChildProcess> {
    const env = resolvePodEnv({ node: cluster.node(node).address, pod, token: tokens[name] });
    const child = spawn(process.execPath, [join(example, "app/server.js")], {
      stdio: ["ignore", "pipe", "pipe"],
      env: {
        PATH: process.env.PATH,
        ...env,
        SERVICE_NAME: name,
        PORT: String(port),
        DNS_SERVER: `${cluster.node(node).address}:${ports.dns}`,
      },
    });
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (logs += String(text)));
    cleanups.push(() => child.kill("SIGKILL"));
    await cluster.waitFor(`${name} is not listening`, () => get(pod, "/health/live"));
    return child;
  }

  async function get(pod: string, path: string): Promise<Record<string, unknown>> {
    const response = await fetch(`http://${pod}:${port}${path}`, { signal: AbortSignal.timeout(10_000) });
    const body = (await response.json()) as Record<string, unknown>;
    if (!response.ok) throw new Error(`${path}: ${response.status} ${JSON.stringify(body)}`);
    return body;
  }

  const instances = async (node: string) => {
    const found = await cluster
      .api(node, null)
      .get<{ Service: { Address: string } }[]>("health/service/orders?passing");
    return found.map(({ Service }) => Service.Address).sort();
  };

  /** Runs the command of the example's Job with the real consul binary. */
  async function configure(app: keyof typeof tokens, text?: string): Promise<void> {
    const child = promisify(execFile)(
      cluster.consul,
      ["kv", "put", "config/orders/data", text ?? `@${join(example, "orders.yaml")}`],
      { env: resolvePodEnv({ node: cluster.node("agent-1").address, pod: "", token: tokens[app] }) },
    );
    await child;
  }

  const orders = [`${prefix}.101`, `${prefix}.102`] as const;
  const shop = `${prefix}.103`;
  let running: ChildProcess[] = [];

  it("is live but not ready until the Job writes its configuration", async () => {
    const first = await start("orders", "agent-1", orders[0]);
    await get(orders[0], "/health/live");
    await rejects(get(orders[0], "/health"), /503 .*no configuration yet/);

    await configure("orders-config");
    await cluster.waitFor("the configuration has not been loaded", () => get(orders[0], "/health"));
    equal((await get(orders[0], "/")).greeting, "hello from the configuration");
    running = [first];
  });

  it("reloads its configuration at runtime", async () => {
    await configure("orders-config", "greeting: changed\n");
    await cluster.waitFor("the change has not been loaded", async () =>
      equal((await get(orders[0], "/")).greeting, "changed"),
    );
  });

  it("can only read its own configuration and register itself", async () => {
    await rejects(configure("orders"), /403/);
    const api = (token: string) => cluster.api("agent-1", token);
    await rejects(api(tokens.orders).put("agent/service/register", { Name: "shop" }), /403/);
    equal(
      await api(tokens.shop)
        .get("kv/config/orders/data")
        .catch((e: unknown) => (e as { status: number }).status),
      403,
    );
  });

  it("is discoverable from another node over HTTP and DNS", async () => {
    running.push(await start("orders", "agent-2", orders[1]));
    running.push(await start("shop", "agent-2", shop));
    await cluster.waitFor("an instance is not discoverable", async () =>
      deepEqual(await instances("agent-2"), [...orders]),
    );

    const found = await get(shop, "/find/orders");
    deepEqual((found.instances as { address: string }[]).map(({ address }) => address).sort(), [...orders]);
    equal((found.answer as { name: string }).name, "orders");
    await cluster.waitFor("an instance is missing from DNS", async () => {
      // Stale reads are allowed, so the server that handles this query can lag briefly.
      const resolved = (await get(shop, "/resolve/orders")) as { addresses: string[]; ports: number[] };
      deepEqual([...resolved.addresses].sort(), [...orders]);
      deepEqual(resolved.ports, [port, port]);
    });
  });

  it("re-registers after its agent loses the registration or restarts", async () => {
    await cluster.api("agent-1").put("agent/service/deregister/orders-127-35-0-101-8080");
    await cluster.waitFor("the instance is still registered", async () =>
      deepEqual(await instances("agent-2"), [orders[1]]),
    );
    await cluster.waitFor("the instance has not re-registered", async () =>
      deepEqual(await instances("agent-2"), [...orders]),
    );

    await cluster.restart("agent-1");
    await cluster.waitUntilReady();
    await cluster.waitFor("the instance is not discoverable again", async () =>
      deepEqual(await instances("agent-2"), [...orders]),
    );
  });

  it("deregisters on SIGTERM and drains before it exits, so that no request fails", async () => {
    const [first] = running;
    ok(first);
    let calls = 0;
    const state = { stopped: false };
    const failures: string[] = [];
    const caller = (async () => {
      // A client that caches DNS answers for the full 5 s TTL.
      for (let cached: string[] = [], resolvedAt = 0; !state.stopped; calls++) {
        if (Date.now() - resolvedAt > 5000) {
          cached = ((await get(shop, "/resolve/orders")) as { addresses: string[] }).addresses;
          resolvedAt = Date.now();
        }
        for (const address of cached) {
          await get(address, "/").catch((error: unknown) => failures.push(`${address}: ${String(error)}`));
        }
        await sleep(50);
      }
    })();
    await sleep(1000);

    const exited = once(first, "exit");
    first.kill("SIGTERM");
    await cluster.waitFor("the instance is not draining", () => rejects(get(orders[0], "/health"), /503 .*stopping/));
    await cluster.waitFor("the instance is still discoverable", async () =>
      deepEqual(await instances("agent-2"), [orders[1]]),
    );
    ok(first.exitCode === null, "the instance exited without draining");
    deepEqual(await exited, [0, null]);
    await sleep(1000);

    state.stopped = true;
    await caller;

    deepEqual(failures, []);
    ok(calls > 20);
    match(logs, /SIGTERM: deregistering orders-127-35-0-101-8080/);
  });

  it("never logs its token", () => {
    for (const token of Object.values(tokens)) ok(!logs.includes(token));
    ok(logs.includes("registered orders-"));
  });
});
