import { deepEqual, equal, ok, rejects } from "assert/strict";
import { ChildProcess, execFileSync, spawn, spawnSync } from "child_process";
import { once } from "events";
import { mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from "fs";
import { createServer } from "http";
import { connect, createServer as createTcpServer } from "net";
import { join } from "path";
import { pipeline } from "stream";
import { setTimeout as sleep } from "timers/promises";
import { buildAppRules, buildGrantObjects } from "../../lib/consul/acl/applications";
import { SpringDiscovery } from "../../lib/apps/spring-environment";
import { buildAppEnv, Hook, Pod, resolvePodEnv, runHook } from "../support/local/app-pod";
import { useCluster } from "../support/local/cluster";
import { describeInFullRun, itInFullRun } from "../support/runner/scope";

// The hooks against a real agent. A container is a mount namespace, and the tests register its instances as Spring would.
// test/local/spring-settings.test.ts uses real Spring.

const token = "0de50000-0000-4000-8000-0000000000d6";
const unshareArgs = ["--map-root-user", "--mount"];

/** Like Spring, it returns 404 for a path with two consecutive slashes. */
const httpServer = 'http.createServer(({ url }, response) => response.writeHead(url.includes("//") ? 404 : 200).end())';
const silentServer = 'net.createServer((socket) => socket.on("error", () => {}).resume())';

interface Container {
  /** Starts its process, which listens on the port. */
  listen(port: number, server?: string): Promise<Pod>;
  run(hook: Hook, env?: Record<string, string>): Promise<void>;
}

describe("the hooks of an application's pod", function () {
  this.timeout("10m");
  const cluster = useCluster({ servers: 1 });
  const { prefix, tempDir: dir } = cluster;
  const processes: Pod[] = [];
  const namespaces: ChildProcess[] = [];
  let address: string;
  let lastOctet = 100;

  before(async function () {
    if (spawnSync("unshare", [...unshareArgs, "true"]).status !== 0) {
      console.error("skipped: containers require unshare and permission to create a mount namespace");
      this.skip();
    }

    const rules = buildAppRules({ services: ["orders", "billing"], kv: { read: [], write: [] }, preset: "spring" });
    const grant = { name: "orders", rules, secrets: [token] };
    await cluster.applyAcl(buildGrantObjects({ project: "consul", stack: "test" }, [grant]));
  });
  beforeEach(() => {
    address = `${prefix}.${++lastOctet}`;
  });
  afterEach(async () => {
    for (const running of processes.splice(0)) await running.stop("SIGKILL");
    for (const holder of namespaces.splice(0)) holder.kill();
  });

  /** Adds a container to the test's pod. */
  async function createContainer(mode: SpringDiscovery = "heartbeat", path = process.env.PATH): Promise<Container> {
    const holder = spawn("unshare", [...unshareArgs, "sh", "-c", "echo && exec cat"]);
    namespaces.push(holder);
    await once(holder.stdout, "data");

    const enter = ["nsenter", `--target=${holder.pid ?? 0}`, "--user", "--mount", "--preserve-credentials"];
    const placement = { node: cluster.node("agent-1").address, pod: address, token };
    const podEnv = resolvePodEnv(placement, buildAppEnv("orders", mode));

    return {
      async listen(port, server = httpServer) {
        const script = `${server}.listen(${port}, "${address}", () => console.log("listening"))`;
        const started = new Pod([...enter, process.execPath, "-e", script], {});
        processes.push(started);
        await cluster.waitFor("nothing listens", () => Promise.resolve(void ok(started.logs.includes("listening"))));
        return started;
      },
      run: (hook, env) => runHook(hook, { ...podEnv, ...env }, [...enter, "env", `PATH=${env?.PATH ?? path ?? ""}`]),
    };
  }

  const getId = (name: string, port: number) => `${name}-${address.replaceAll(".", "-")}-${port}`;

  /** The TTL outlasts the test, as if heartbeats went on. */
  async function register(name: string, port: number, overrides: object = {}): Promise<void> {
    const check = { TTL: "1h", Status: "passing" };
    const identity = { ID: getId(name, port), Name: name, Address: address, Port: port };
    const service = { ...identity, Meta: { secure: "false" }, Check: check, ...overrides };
    await cluster.api("agent-1").put("agent/service/register", service);
  }

  const sendHeartbeat = (name: string, port: number) =>
    cluster.api("agent-1").put(`agent/check/pass/service:${getId(name, port)}`);

  /** The names of the pod's instances that callers find. */
  async function listDiscoverable(): Promise<string[]> {
    const find = async (name: string) => {
      const query = `health/service/${name}?passing&filter=Service.Address=="${address}"`;
      return (await cluster.api("server-1").get<unknown[]>(query)).map(() => name);
    };
    return (await Promise.all(["billing", "orders"].map(find))).flat();
  }

  const waitForDiscoverable = (expected: readonly string[]) =>
    cluster.waitFor("discovery is outdated", async () => deepEqual(await listDiscoverable(), expected));

  /** Starts a container that has passed its startup probe. */
  async function startService(name: string, port: number, path?: string): Promise<[Container, Pod]> {
    const container = await createContainer("heartbeat", path);
    const server = await container.listen(port);
    await register(name, port);
    await cluster.waitFor("the startup probe fails", () => container.run("startupProbe"));
    return [container, server];
  }

  /** Returns a PATH on which these commands are replaced by scripts. */
  function replaceCommands(scripts: Record<string, string>): { PATH: string } {
    const directory = mkdtempSync(join(dir, "bin-"));
    for (const [name, script] of Object.entries(scripts)) {
      writeFileSync(join(directory, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    }
    return { PATH: `${directory}:${process.env.PATH ?? ""}` };
  }

  const withoutSleep = () => replaceCommands({ sleep: "" });

  /** The probe's message, without the command that the error also quotes. */
  const hasMessage = (text: string) => (error: { stderr: string }) => error.stderr.includes(text);

  function testHangAndCrash(getPath: () => string | undefined): void {
    it("hides a hung service without restarting it, until it responds", async () => {
      const [container, server] = await startService("orders", 8080, getPath());
      await container.run("livenessProbe");
      deepEqual(await listDiscoverable(), ["orders"]);

      server.signal("SIGSTOP");
      await cluster.waitFor("the hung service is discoverable", async () => {
        await container.run("livenessProbe");
        await sendHeartbeat("orders", 8080);
        deepEqual(await listDiscoverable(), []);
      });

      server.signal("SIGCONT");
      await cluster.waitFor("the service stays hidden", async () => {
        await container.run("livenessProbe");
        deepEqual(await listDiscoverable(), ["orders"]);
      });
    });

    it("hides a crashed service at the first probe of the restarted container", async () => {
      const [container, server] = await startService("orders", 8080, getPath());
      await server.stop("SIGKILL");

      await rejects(container.run("startupProbe"), hasMessage("nothing listens on port 8080"));
      deepEqual(await listDiscoverable(), []);

      await container.listen(8080);
      await sendHeartbeat("orders", 8080);
      await container.run("startupProbe");
      deepEqual(await listDiscoverable(), ["orders"]);
    });
  }

  testHangAndCrash(() => undefined);

  describeInFullRun("with only BusyBox", () => {
    const getPath = () => join(dir, "busybox");

    before(function () {
      const busybox = spawnSync("sh", ["-c", "command -v busybox"], { encoding: "utf8" }).stdout.trim();
      if (busybox === "") this.skip();

      mkdirSync(getPath());
      const applets = execFileSync(busybox, ["--list"], { encoding: "utf8" }).trim().split("\n");
      for (const applet of applets) symlinkSync(busybox, join(getPath(), applet));
    });

    testHangAndCrash(getPath);
  });

  it("hides a crashed service in another language, whatever its check's ID", async () => {
    await register("orders", 8080, { Meta: {}, Check: { CheckID: "alive", TTL: "1h", Status: "passing" } });

    await rejects((await createContainer()).run("startupProbe"));

    deepEqual(await listDiscoverable(), []);
  });

  itInFullRun("does not take a port with another protocol for a hung one", async () => {
    const container = await createContainer();
    await container.listen(9090, silentServer);
    await register("orders", 9090, { ID: getId("orders", 8080) });

    await container.run("startupProbe");
    await container.run("livenessProbe");

    deepEqual(await listDiscoverable(), ["orders"]);
  });

  it("shows a service again that restarts after it has hung", async () => {
    const [container, server] = await startService("orders", 8080);
    await server.stop("SIGKILL");
    await container.run("livenessProbe");
    deepEqual(await listDiscoverable(), []);

    await container.listen(8080);
    await container.run("startupProbe");

    deepEqual(await listDiscoverable(), ["orders"]);
  });

  it("leaves an operator's maintenance mode on while the container runs", async () => {
    const [container] = await startService("orders", 8080);
    await cluster.api("agent-1").put(`agent/service/maintenance/${getId("orders", 8080)}?enable=true`);

    await container.run("livenessProbe");

    deepEqual(await listDiscoverable(), []);
  });

  it("drains a service although every response of its agent is slow", async () => {
    const [container] = await startService("orders", 8080);
    const slowAgent = createTcpServer((socket) => {
      const forward = () => pipeline(socket, connect(8500, cluster.node("agent-1").address), socket, () => undefined);
      setTimeout(forward, 3500);
    }).listen(8500, address);

    await container
      .run("preStop", { ...withoutSleep(), CONFIG_SERVICE_HOST: address })
      .finally(() => slowAgent.close());

    deepEqual(await listDiscoverable(), []);
  });

  describe("with two containers", () => {
    it("drains only the one that restarts, and waits for it", async () => {
      const [orders, server] = await startService("orders", 8080);
      await startService("billing", 8081);

      await orders.run("preStop", withoutSleep());
      deepEqual(await listDiscoverable(), ["billing"]);

      await server.stop("SIGKILL");
      await rejects(orders.run("startupProbe"), hasMessage("no passing instance"));

      await orders.listen(8080);
      await sendHeartbeat("orders", 8080);
      await orders.run("startupProbe");
      deepEqual(await listDiscoverable(), ["billing", "orders"]);
    });

    it("does not accept the sibling at the first start", async () => {
      await startService("billing", 8081);

      await rejects((await createContainer()).run("startupProbe"), hasMessage("no passing instance"));
    });

    it("restarts only the one that has lost its registration", async () => {
      const [orders] = await startService("orders", 8080);
      const [billing] = await startService("billing", 8081);
      await cluster.api("agent-1").put(`agent/service/deregister/${getId("orders", 8080)}`);

      await billing.run("livenessProbe");
      await rejects(orders.run("livenessProbe"), hasMessage("has no instance"));
      await orders.run("preStop", withoutSleep());

      deepEqual(await listDiscoverable(), ["billing"]);
    });

    it("accepts and drains a service for which a proxy listens", async () => {
      await (await createContainer()).listen(8443);
      const application = await createContainer();
      await register("orders", 8443);

      await application.run("startupProbe", withoutSleep());
      await application.run("livenessProbe");
      await application.run("preStop", withoutSleep());

      deepEqual(await listDiscoverable(), []);
    });
  });

  describe("the startup probe", () => {
    async function probe(overrides: object, env?: Record<string, string>): Promise<void> {
      const container = await createContainer();
      await container.listen(8080);
      await register("orders", 8080, overrides);
      await container.run("startupProbe", env);
    }

    const rejected = {
      "discovery.prefer-agent-address": { Address: "" },
      "springDiscovery: http-check": { Check: { TTL: "1h" } },
    };
    for (const [text, overrides] of Object.entries(rejected)) {
      it(`names ${text}`, () => rejects(probe(overrides), hasMessage(text)));
    }

    it("names spring.config.import if nothing has registered", async () => {
      await rejects((await createContainer()).run("startupProbe"), hasMessage("spring.config.import"));
    });

    /** Asserts that the probe names a property, and then lets the pod start. @returns the application's process */
    async function expectWarning(property: string, overrides: object): Promise<Pod> {
      const container = await createContainer("http-check");
      const server = await container.listen(8080);
      await register("orders", 8080, overrides);
      await waitForDiscoverable(["orders"]);

      await rejects(container.run("startupProbe"), hasMessage(`Remove spring.cloud.consul.discovery.${property}`));
      await container.run("startupProbe");

      deepEqual(await listDiscoverable(), ["orders"]);
      return server;
    }

    it("warns about a constant instance-id", () => expectWarning("instance-id", { ID: "orders-8080" }));

    it("warns about an instance-id that a pod on another node has too", async () => {
      const other = { ID: "orders-01", Name: "orders", Address: `${prefix}.99`, Port: 8080 };
      await cluster.api("server-1").put("agent/service/register", other);

      await expectWarning("instance-id", { ID: other.ID });
    });

    it("checks the port of an instance that has no check", async () => {
      const server = await expectWarning("register-health-check", { Check: undefined });

      await server.stop("SIGKILL");
      await waitForDiscoverable([]);
    });

    it("checks the port of an instance whose check queries another host", async () => {
      const url = `http://${cluster.node("server-1").address}:8500/v1/status/leader`;
      const server = await expectWarning("health-check-url", { Check: { HTTP: url, Interval: "1s" } });

      await server.stop("SIGKILL");
      await waitForDiscoverable([]);
    });

    it("replaces the port check of a dead pod that had the same ID", async () => {
      const overrides = { ID: "orders-only", Check: undefined };
      await (await expectWarning("register-health-check", overrides)).stop("SIGKILL");
      await waitForDiscoverable([]);

      address = `${prefix}.${++lastOctet}`;
      await rejects(probe(overrides), hasMessage("warning: "));

      deepEqual(await listDiscoverable(), ["orders"]);
    });

    it("accepts a random ID", () => probe({ ID: "orders-5f0c2a9be1d34c77" }));

    it("accepts an ID that the container's spec sets", () =>
      probe({ ID: "orders-blue" }, { SPRING_CLOUD_CONSUL_DISCOVERY_INSTANCEID: "orders-blue" }));

    it("accepts any ID and no check from another client library", () =>
      probe({ ID: "orders", Meta: {}, Check: undefined }));

    it("accepts a pod whose address has instances of a previous owner", async () => {
      await register("ledger", 8080, { ID: "ledger", Check: undefined });
      await register("ledger", 7000);

      await probe({});
    });

    it("repairs an HTTP check whose base path ends in a slash", async () => {
      const container = await createContainer("http-check");
      await container.listen(8080);
      const check = { HTTP: `http://${address}:8080//health/consulorders`, Interval: "2s" };
      await register("orders", 8080, { Check: check });

      await cluster.waitFor("the startup probe fails", () => container.run("startupProbe"), 30);
    });
  });

  it("hides no instance when its agent restarts", async () => {
    const [container] = await startService("orders", 8080);
    await sendHeartbeat("orders", 8080);
    await container.run("livenessProbe");

    await cluster.kill("agent-1");
    await container.run("livenessProbe");
    cluster.start("agent-1");

    // The first response that has the pod's checks, which is before any check could have run.
    const filter = `ServiceID=="${getId("orders", 8080)}"`;
    const statuses = await cluster.waitFor("the agent does not return", async () => {
      const checks = await cluster
        .api("agent-1")
        .get<Record<string, { Status: string }>>(`agent/checks?filter=${filter}`);
      ok(Object.keys(checks).length > 0);
      return Object.values(checks).map(({ Status }) => Status);
    });
    deepEqual(statuses, ["passing"]);
  });

  describe("the init container", () => {
    it("waits until the node's cache responds", async () => {
      const cache = createServer((_, response) => response.end("{}"));
      let hasExited = false;
      const exit = runHook("initContainer", { CONFIG_SERVICE_HOST: address, CONFIG_SERVICE_PORT: "8510" });
      const setExited = () => (hasExited = true);
      exit.then(setExited, setExited);

      await sleep(1500);
      equal(hasExited, false);

      cache.listen(8510, address);
      await exit.finally(() => cache.close());
    });

    it("lets the application start in the end without an agent", async () => {
      const env = { CONFIG_SERVICE_HOST: address, CONFIG_SERVICE_PORT: "8510" };
      // The clock advances by 100 s each time it is read.
      const date = `head -c 100 /dev/zero >>${dir}/clock && wc -c <${dir}/clock`;

      await runHook("initContainer", { ...env, ...replaceCommands({ date, sleep: "" }) });
    });

    // Last, because the servers stay down.
    it("lets the application start while the servers are down", async () => {
      const env = { CONFIG_SERVICE_HOST: cluster.node("agent-1").address, CONFIG_SERVICE_PORT: "8500" };
      await cluster.kill("server-1");

      const start = Date.now();
      await runHook("initContainer", env);

      ok(Date.now() - start < 120_000, "it has waited as if there were no agent");
    });
  });
});
