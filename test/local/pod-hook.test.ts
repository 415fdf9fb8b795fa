import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { ChildProcess, execFileSync, spawn, spawnSync } from "child_process";
import { once } from "events";
import { mkdtempSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "fs";
import { createServer } from "http";
import { connect, createServer as createTcpServer } from "net";
import { join } from "path";
import { pipeline } from "stream";
import { setTimeout as sleep } from "timers/promises";
import { buildAppRules, buildGrantObjects } from "../../lib/consul/acl/applications";
import { SpringDiscovery } from "../../lib/apps/spring-environment";
import { findOnPath } from "../../lib/util/executable";
import { buildAppEnv, Hook, Pod, resolvePodEnv, runHook } from "../support/local/app-pod";
import { useCluster } from "../support/local/cluster";

// The hooks against a real agent. A container is a mount namespace, and the tests register its instances as Spring would.
// Its hooks run under a PID 1 that, like Java, reaps no orphans. test/local/spring-settings.test.ts uses real Spring.

const token = "0de50000-0000-4000-8000-0000000000d6";
const unshareArgs = ["--map-root-user", "--mount", "--pid", "--fork"];

/** Like Spring, it returns 404 for a path with two consecutive slashes. */
const httpServer = 'http.createServer(({ url }, response) => response.writeHead(url.includes("//") ? 404 : 200).end())';
const silentServer = 'net.createServer((socket) => socket.on("error", () => {}).resume())';
/** Like Netty with TLS, it closes the connection of a plain request. The agent's TCP check sends nothing, and is not logged. */
const tlsServer =
  'tls.createServer().on("tlsClientError", ({ code }) => code === "ECONNRESET" || console.log("error: not TLS"))';
/** Like Spring with a catch-all exception handler, it logs an error for each path that it does not have. */
const loggingServer =
  'http.createServer(({ url }, response) => response.end(console.log("error: no handler for", url)))';

function listChildren(parent: string): string[] {
  const readStat = (pid: string) => {
    try {
      return readFileSync(`/proc/${pid}/stat`, "utf8");
    } catch {
      return ""; // it has exited, or is not a process
    }
  };
  return readdirSync("/proc")
    .map(readStat)
    .filter((stat) => /\) \w (\d+)/.exec(stat)?.[1] === parent);
}

interface Container {
  /** Starts its process, which listens on the port. */
  listen(port: number, server?: string): Promise<Pod>;
  /** @returns its messages. @throws if it fails, or leaves a process behind */
  run(hook: Hook, env?: Record<string, string>): Promise<string>;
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
      console.error("skipped: containers require unshare and permission to create namespaces");
      this.skip();
    }

    const rules = buildAppRules({
      services: ["orders", "billing", "payments"],
      kv: { read: [], write: [] },
      preset: "spring",
    });
    const grant = { name: "orders", rules, secrets: [token] };
    await cluster.applyAcl(buildGrantObjects({ project: "consul", stack: "test" }, [grant]));
  });
  beforeEach(() => {
    address = `${prefix}.${++lastOctet}`;
  });
  afterEach(async () => {
    for (const running of processes.splice(0)) await running.stop("SIGKILL");
    for (const holder of namespaces.splice(0)) holder.stdin?.end();

    for (const agent of [cluster.api("agent-1"), cluster.api("server-1")]) {
      const services = await agent.get<object>('agent/services?filter=Service=="orders"').catch(() => ({}));
      for (const id of Object.keys(services)) await agent.put(`agent/service/deregister/${id}`);
    }
  });

  /** Adds a container to the test's pod. */
  async function createContainer(mode: SpringDiscovery = "heartbeat", path = process.env.PATH): Promise<Container> {
    const holder = spawn("unshare", [...unshareArgs, "sh", "-c", "cut -d ' ' -f 4 /proc/self/stat && exec cat"]);
    namespaces.push(holder);
    const init = String(await once(holder.stdout, "data")).trim();

    const enter = ["nsenter", `--target=${init}`, "--user", "--mount", "--preserve-credentials"];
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
      run(hook, env) {
        const command = [...enter, "--pid", "env", `PATH=${env?.PATH ?? path ?? ""}`];
        return runHook(hook, { ...podEnv, ...env }, command).finally(() => deepEqual(listChildren(init), []));
      },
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

  /** Registers a responsive instance in another pod. */
  async function addReplica(): Promise<void> {
    const replica = { ID: "orders-replica", Name: "orders", Address: `${prefix}.99`, Port: 8080 };
    await cluster.api("server-1").put("agent/service/register", replica);
  }

  /** Adds a check to the pod's instance, as the controller does. */
  const addPodCheck = (fields: object) =>
    cluster.api("agent-1").put("agent/check/register", {
      ID: `pod:${getId("orders", 8080)}`,
      Name: "pod",
      ServiceID: getId("orders", 8080),
      ...fields,
    });

  async function readChecks(): Promise<Record<string, { Status: string; Output: string }>> {
    return cluster.api("agent-1").get(`agent/checks?filter=ServiceID=="${getId("orders", 8080)}"`);
  }

  /** Returns a PATH that has BusyBox's applets and these programs. Skips the test without BusyBox. */
  function buildBusyBoxPath(context: Mocha.Context, ...programs: string[]): string {
    const busybox = findOnPath("busybox") ?? context.skip();
    const directory = mkdtempSync(join(dir, "busybox-"));

    const applets = execFileSync(busybox, ["--list"], { encoding: "utf8" }).trim().split("\n");
    for (const applet of applets) symlinkSync(busybox, join(directory, applet));
    for (const program of programs) symlinkSync(findOnPath(program) ?? context.skip(), join(directory, program));
    return directory;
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
      await addReplica();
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

  describe("with only BusyBox", () => {
    let path: string;

    before(function () {
      path = buildBusyBoxPath(this);
    });

    testHangAndCrash(() => path);
  });

  it("leaves no zombie in an image with BusyBox and bash", async function () {
    const container = await createContainer("heartbeat", buildBusyBoxPath(this, "bash"));
    const server = await container.listen(8080);
    await register("orders", 8080);

    await container.run("startupProbe");
    await container.run("livenessProbe");
    await server.stop("SIGKILL");
    await container.run("livenessProbe");

    deepEqual(await listDiscoverable(), []);
  });

  it("keeps a service discoverable if too few of its instances respond", async () => {
    const countPassing = async (name: string) =>
      (await cluster.api("server-1").get<unknown[]>(`health/service/${name}?passing`)).length;
    async function startSlowService(name: string): Promise<Container> {
      address = `${prefix}.${++lastOctet}`;
      const [container, server] = await startService(name, 8080);
      server.signal("SIGSTOP");
      return container;
    }
    const containers = [];
    for (const name of ["orders", "orders", "payments"]) containers.push(await startSlowService(name));
    // Neither a dead instance nor one that the controller hides can take the calls.
    address = `${prefix}.${++lastOctet}`;
    await register("payments", 8080, { Check: { TTL: "1h" } });
    await register("orders", 8080);
    await addPodCheck({ TTL: "1h" });

    await Promise.all(containers.map((container) => container.run("livenessProbe")));

    deepEqual(
      { orders: await countPassing("orders"), payments: await countPassing("payments") },
      { orders: 2, payments: 1 },
    );
  });

  it("shows a hung instance again when the last other one has gone", async () => {
    await addReplica();
    const [container, server] = await startService("orders", 8080);
    server.signal("SIGSTOP");
    await cluster.waitFor("the hung service is discoverable", async () => {
      await container.run("livenessProbe");
      deepEqual(await listDiscoverable(), []);
    });

    await cluster.api("server-1").put("agent/service/deregister/orders-replica");
    await container.run("livenessProbe");

    deepEqual(await listDiscoverable(), ["orders"]);
  });

  it("does not hide a service with TLS after a pause, and sends it only one plain request", async () => {
    await addReplica();
    const container = await createContainer();
    const server = await container.listen(8080, tlsServer);
    await register("orders", 8080);
    await container.run("startupProbe");

    server.signal("SIGSTOP");
    await container.run("livenessProbe");
    server.signal("SIGCONT");
    await container.run("livenessProbe");

    deepEqual(await listDiscoverable(), ["orders"]);
    equal(server.logs, "listening\nerror: not TLS\n");
  });

  it("sends no request that reaches the application's handlers", async () => {
    const container = await createContainer();
    const server = await container.listen(8080, loggingServer);
    await register("orders", 8080);

    await container.run("startupProbe");
    await container.run("livenessProbe");

    equal(server.logs, "listening\n");
  });

  describe("with the same ID in two pods on a node", () => {
    const micronaut = { ID: "orders:8080", Meta: {} };
    const replaceInstance = () => register("orders", 8080, { ...micronaut, Address: `${prefix}.99` });

    it("names the ID, and restarts the container only once the agent has lost it", async () => {
      const container = await createContainer();
      await container.listen(8080);
      await register("orders", 8080, micronaut);
      await container.run("startupProbe");

      await replaceInstance();
      match(await container.run("livenessProbe"), /also registers as orders:8080/);

      await cluster.api("agent-1").put("agent/service/deregister/orders:8080");
      await rejects(container.run("livenessProbe"), hasMessage("has no instance orders:8080"));
    });

    it("names the ID if the instance was replaced before the first probe", async () => {
      const container = await createContainer();
      await container.listen(8080);
      await replaceInstance();

      await rejects(container.run("startupProbe"), hasMessage("registers as orders:8080"));
      await container.run("livenessProbe");
    });
  });

  describe("beside the controller", () => {
    it("starts although the controller's check fails, and neither removes it nor takes its URL", async () => {
      const container = await createContainer("http-check");
      await container.listen(8080);
      await register("orders", 8080);
      await addPodCheck({ HTTP: `http://${address}:8080//consul`, Interval: "1s" });
      const podCheckId = `pod:${getId("orders", 8080)}`;
      await cluster.waitFor("the check has not run", async () =>
        match((await readChecks())[podCheckId]?.Output ?? "", /404/),
      );
      const checks = await readChecks();

      await container.run("startupProbe");
      await container.run("livenessProbe");

      deepEqual(await readChecks(), checks);
    });

    it("does not fail the controller's TTL check, which no heartbeat would undo", async () => {
      await register("orders", 8080, { Meta: {} });
      await addPodCheck({ TTL: "1h", Status: "passing" });
      await rejects((await createContainer()).run("startupProbe"));

      await sendHeartbeat("orders", 8080);

      deepEqual(await listDiscoverable(), ["orders"]);
    });
  });

  it("hides a crashed service in another language, whatever its check's ID", async () => {
    await register("orders", 8080, { Meta: {}, Check: { CheckID: "alive", TTL: "1h", Status: "passing" } });

    await rejects((await createContainer()).run("startupProbe"));

    deepEqual(await listDiscoverable(), []);
  });

  it("does not take a port with another protocol for a hung one", async () => {
    await addReplica();
    const container = await createContainer();
    await container.listen(8080, silentServer);
    await register("orders", 8080);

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

    it("names management.server.port if the check lacks the context path", async () => {
      const container = await createContainer("http-check");
      await container.listen(8080, "http.createServer((_, response) => response.writeHead(404).end())");
      const check = { HTTP: `http://${address}:8080/actuator/health/consulorders`, Interval: "1s" };
      await register("orders", 8080, { Check: check });

      await cluster.waitFor(
        "the probe does not name the property",
        () => rejects(container.run("startupProbe"), hasMessage("remove management.server.port")),
        30,
      );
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
    const statuses = await cluster.waitFor("the agent does not return", async () => {
      const checks = await readChecks();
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
