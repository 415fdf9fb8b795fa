import { deepEqual, equal, match, ok } from "assert/strict";
import { spawnSync } from "child_process";
import { once } from "events";
import { appendFileSync, chmodSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "fs";
import { createServer, Server } from "http";
import { delimiter, join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { isDeepStrictEqual } from "util";
import { parseAllDocuments } from "yaml";
import { programDir } from "../../cli/project/paths";
import { logToStderr } from "../../cli/tools/progress";
import { EnvVar } from "../../components/kubernetes/apps/app-access";
import { buildTool } from "../../hack/tools/build";
import { buildAppRules, buildGrantObjects } from "../../lib/consul/acl/applications";
import { buildAppEnv, expandEnvFrom, httpGet, Pod, resolvePodEnv } from "../support/local/app-pod";
import { useTempDir } from "../support/runner/temp-dir";
import { useCleanups } from "../support/runner/cleanup";
import { TestCluster } from "../support/local/cluster";

// Runs the container commands of examples/consul-template as local processes, against a real cluster and with a token
// like those from consul:apps. Uses the nginx installed on this machine.

const folder = join(programDir, "examples/consul-template");
const cluster = new TestCluster({ agents: 2 });
const { prefix } = cluster;
const address = `${prefix}.100`;
const tokens = {
  edge: "0de50000-0000-4000-8000-0000000000d1",
  orders: "0de50000-0000-4000-8000-0000000000d2",
  environment: "0de50000-0000-4000-8000-0000000000d3",
};

interface Container {
  readonly name: string;
  readonly command: readonly string[];
  readonly args?: readonly string[];
  readonly envFrom?: unknown;
  readonly env?: EnvVar[];
}
interface Manifest {
  readonly kind: string;
  readonly data: Readonly<Record<string, string>>;
  readonly spec: { template: { spec: { initContainers: Container[]; containers: Container[] } } };
}

const documents = parseAllDocuments(readFileSync(join(folder, "nginx.yaml"), "utf8")).map(
  (document) => document.toJS() as Manifest,
);
const files = documents.find(({ kind }) => kind === "ConfigMap")?.data ?? {};
const pod = documents.find(({ kind }) => kind === "Deployment")?.spec.template.spec;
const findContainer = (name: string): Container => {
  const found = [...(pod?.initContainers ?? []), ...(pod?.containers ?? [])].find((each) => each.name === name);
  ok(found, name);
  return found;
};
/** nginx is usually installed in /usr/sbin, which is only on root's PATH. */
const PATH = [process.env.PATH, "/usr/sbin"].join(delimiter);

describe("examples/consul-template", function () {
  this.timeout(300_000);
  const dir = useTempDir();
  const [run, etc] = [join(dir, "run"), join(dir, "etc")];
  const defer = useCleanups();
  const processes: Pod[] = [];
  let program: string;
  let template: Pod;
  let nginx: Pod;

  /** Replaces the pod's directories with the test's, and its address with a loopback address. */
  const localize = (text: string) =>
    text
      .replaceAll("/run/edge/consul-template", program)
      .replaceAll("/run/edge", run)
      .replaceAll("/etc/edge", etc)
      .replaceAll("listen 8080", `listen ${address}:8080`)
      .replaceAll("/dev/stdout", join(dir, "access.log"))
      // By default consul-template exits after twelve attempts. With this backoff they take 10 s.
      .replaceAll('max_backoff = "10s"', 'max_backoff = "1s"');

  function start(name: string): Pod {
    const { command, args = [], ...container } = findContainer(name);
    const env = expandEnvFrom(container);
    const placement = { node: cluster.node("agent-1").address, pod: address, token: tokens.edge };
    const started = new Pod([...command, ...args].map(localize), { ...resolvePodEnv(placement, env), PATH });
    processes.push(started);
    return started;
  }

  before(async function () {
    this.timeout(1_800_000); // may build Consul and consul-template
    if (!PATH.split(delimiter).some((folder) => existsSync(join(folder, "nginx")))) {
      console.log("      skipped: nginx is not on PATH (Debian: apt-get install nginx-light)");
      return this.skip();
    }

    program = await buildTool("consul-template", logToStderr);
    for (const folder of [run, etc]) mkdirSync(folder);
    // nginx workers run as the user nobody.
    chmodSync(dir, 0o755);
    for (const [name, text] of Object.entries(files)) writeFileSync(join(etc, name), localize(text));

    defer(() => cluster.remove());
    await cluster.boot();
    defer(async () => {
      for (const process of processes.reverse()) await process.stop("SIGTERM");
    });

    const rules = {
      edge: buildAppRules({ services: [], kv: { read: ["config/edge/"], write: [] } }),
      orders: buildAppRules({ services: ["orders"], kv: { read: [], write: [] } }),
    };
    const grants = (["edge", "orders"] as const).map((name) => ({ name, rules: rules[name], secrets: [tokens[name]] }));
    await cluster.applyAcl(buildGrantObjects({ project: "consul", stack: "test" }, grants));
  });
  afterEach(function () {
    if (this.currentTest?.state === "failed") for (const { logs } of processes) console.log(logs.slice(-3000));
  });

  // Each instance is a separate HTTP server that registers with agent-2, as an application would.
  const instances = new Map<string, Server>();
  defer(async () => {
    for (const name of [...instances.keys()]) await crashInstance(name);
  });
  const registry = () => cluster.api("agent-2", tokens.orders);
  const addressOf = (name: string) => `${prefix}.${110 + name.charCodeAt(0) - "a".charCodeAt(0)}`;

  async function startInstance(name: string): Promise<void> {
    const server = createServer((_, response) => setTimeout(() => response.end(name), 5));
    instances.set(name, server);
    await once(server.listen(9000, addressOf(name)), "listening");
  }
  /** Simulates a crash: connections are closed immediately. */
  async function crashInstance(name: string): Promise<void> {
    const server = instances.get(name);
    instances.delete(name);
    await new Promise((closed) => {
      server?.close(closed);
      server?.closeAllConnections();
    });
  }

  const register = (name: string, at = addressOf(name), port = 9000) =>
    registry().put("agent/service/register", {
      Name: "orders",
      ID: `orders-${name}`,
      Address: at,
      Port: port,
      Check: { TTL: "600s", Status: "passing" },
    });
  const deregister = (name: string) => registry().put(`agent/service/deregister/orders-${name}`);
  const setCheck = (name: string, state: "pass" | "fail") =>
    registry().put(`agent/check/${state}/service:orders-${name}`);
  const putConfig = (key: string, value: string) => cluster.api("server-1").put(`kv/config/${key}`, value);

  const readRendered = () => readFileSync(join(run, "nginx.conf"), "utf8");
  const upstreamAddresses = () => [...readRendered().matchAll(/server (\S+):9000 /g)].map(([, at]) => at).sort();
  const eventually = (timeoutMessage: string, assertion: () => void) =>
    cluster.waitFor(timeoutMessage, () => Promise.resolve().then(assertion));
  const waitForUpstream = (...names: string[]) =>
    eventually(`the upstream is not ${names.join(", ")}`, () => {
      deepEqual(upstreamAddresses(), names.map(addressOf));
    });

  const collectResponses = async (times: number) => {
    const bodies = new Set<string>();
    for (let i = 0; i < times; i++) {
      const { status, body } = await httpGet(address, "/");
      equal(status, 200, body);
      bodies.add(body);
    }
    return [...bodies].sort();
  };

  /** Counts the nginx reloads that consul-template has triggered. */
  const countReloads = () => template.logs.match(/executing command/g)?.length ?? 0;

  /**
   * Starts four clients that open a new connection for each request.
   * @returns a function that stops them after a minimum number of requests
   */
  function startLoad(): (minimumCalls?: number) => Promise<{ calls: number; failed: string[] }> {
    const stats = { stopped: false, calls: 0, failed: [] as string[] };
    const caller = async () => {
      while (!stats.stopped) {
        stats.calls++;
        const response = await httpGet(address, "/").catch((error: unknown) => String(error));
        if (typeof response === "string" || response.status !== 200) stats.failed.push(JSON.stringify(response));
      }
    };
    const callers = Promise.all([caller(), caller(), caller(), caller()]);
    return async (minimumCalls = 0) => {
      while (stats.calls < minimumCalls) await sleep(50);
      stats.stopped = true;
      await callers;
      return stats;
    };
  }

  it("uses only environment variables that the Consul stack provides", () => {
    const provided = buildAppEnv("edge");
    const { env = [] } = findContainer("consul-template");
    ok(env.length > 0);
    deepEqual(
      env.filter((variable) => !provided.some((other) => isDeepStrictEqual(other, variable))),
      [],
    );
  });

  it("renders the upstream before nginx starts, and nginx balances across all instances", async () => {
    for (const name of ["a", "b", "c"]) {
      await startInstance(name);
      await register(name);
    }

    template = start("consul-template");
    await eventually("nginx.conf has not been rendered", () => {
      readRendered();
    });
    nginx = start("nginx");
    await waitForUpstream("a", "b", "c");
    await cluster.waitFor("nginx does not serve the expected instances", async () =>
      deepEqual(await collectResponses(30), ["a", "b", "c"]),
    );
    equal((await httpGet(address, "/health/ready")).status, 200);
    match(readRendered(), /proxy_read_timeout 30s;/);
  });

  it("follows instance and KV changes under load without a failed request", async () => {
    const previous = countReloads();
    const stopLoad = startLoad();

    await setCheck("a", "fail");
    const startedAt = Date.now();
    await waitForUpstream("b", "c");
    console.log(`      a critical instance was removed after ${((Date.now() - startedAt) / 1000).toFixed(1)} s`);
    await startInstance("d");
    await register("d");
    await waitForUpstream("b", "c", "d");
    await deregister("b");
    await waitForUpstream("c", "d");
    // Drain like the application does, so that no client still has the address when the port closes.
    await sleep(2000);
    await crashInstance("b");

    await putConfig("edge/timeout", "7s");
    await eventually("the key has no effect", () => {
      match(readRendered(), /proxy_read_timeout 7s;/);
    });
    await setCheck("a", "pass");
    await waitForUpstream("a", "c", "d");

    for (let round = 0; round < 3; round++) {
      await setCheck("d", "fail");
      await waitForUpstream("a", "c");
      await setCheck("d", "pass");
      await waitForUpstream("a", "c", "d");
    }
    deepEqual(await collectResponses(30), ["a", "c", "d"]);

    const { calls, failed } = await stopLoad(300);
    console.log(`      ${calls} requests, ${failed.length} failed, ${countReloads() - previous} reloads`);
    deepEqual(failed, []);
    ok(countReloads() - previous >= 7, `${countReloads() - previous} reloads`);
  });

  it("retries on another instance if one crashes before Consul notices", async () => {
    const stopLoad = startLoad();
    await sleep(500);
    await crashInstance("d");
    await sleep(3000);
    const { failed } = await stopLoad(300);
    deepEqual(upstreamAddresses(), ["a", "c", "d"].map(addressOf));
    deepEqual(failed, []);
    await deregister("d");
    await waitForUpstream("a", "c");
  });

  it("keeps the last valid config if nginx rejects a new one, even across an nginx restart", async () => {
    appendFileSync(join(run, "candidate.conf"), "banana;\n");
    const { stderr } = spawnSync("sh", [join(etc, "reload.sh")], { env: { PATH }, encoding: "utf8" });
    match(stderr, /unknown directive "banana"[^]*edge: nginx rejects/);
    ok(!readRendered().includes("banana"));
    match(readRendered(), /proxy_read_timeout 7s;/);
    deepEqual(await collectResponses(20), ["a", "c"]);

    await nginx.stop("SIGTERM");
    nginx = start("nginx");
    await cluster.waitFor("nginx does not serve the expected instances", async () =>
      deepEqual(await collectResponses(20), ["a", "c"]),
    );

    await putConfig("edge/timeout", "9s");
    await eventually("the key has no effect", () => {
      match(readRendered(), /proxy_read_timeout 9s;/);
    });
    equal(template.starts, 1);
  });

  it("ignores an instance whose address would inject nginx configuration", async () => {
    await register(
      "e",
      `${addressOf("c")}:9000; } server { listen ${address}:8081; return 200 mine; } upstream other { server 1.1.1.1`,
    );
    await startInstance("f");
    await register("f");
    await waitForUpstream("a", "c", "f");
    ok(!readRendered().includes("mine"), readRendered());
    for (const name of ["e", "f"]) await deregister(name);
    await crashInstance("f");
    await waitForUpstream("a", "c");
  });

  it("follows later changes after registrations that nginx would reject", async () => {
    const addresses = ["10.0.0.256", "10.0.0", "1.2.3.4.5", ".", "10.0.0.1\n", "db.invalid", "x".repeat(5000)];
    const unusable = [
      ...[0, -1, 65_536].map((port) => ({ at: addressOf("e"), port })),
      ...addresses.map((at) => ({ at, port: 9000 })),
    ];
    for (const [i, { at, port }] of unusable.entries()) await register(`bad${i}`, at, port);

    await setCheck("a", "fail");
    await waitForUpstream("c");
    await setCheck("a", "pass");
    await waitForUpstream("a", "c");

    match(template.logs, /# ignored: instance "orders-bad0"/);
    for (const i of unusable.keys()) await deregister(`bad${i}`);
  });

  it("uses the default timeout if the key is not a duration", async () => {
    for (const value of ["banana", "5s; banana", "9".repeat(30)]) {
      await putConfig("edge/timeout", "8s\n");
      await eventually("the key has no effect", () => match(readRendered(), /proxy_read_timeout 8s\s*;/));

      await putConfig("edge/timeout", value);
      await eventually(`${value} stops the updates`, () => match(readRendered(), /proxy_read_timeout 30s;/));
    }
    await eventually("nothing is logged", () => match(template.logs, /# ignored: config\/edge\/timeout/));
  });

  it("returns 503 without healthy instances, and recovers as soon as one is back", async () => {
    for (const name of ["a", "c"]) await setCheck(name, "fail");
    await waitForUpstream();
    await cluster.waitFor("nginx does not return 503", async () => equal((await httpGet(address, "/")).status, 503));
    equal((await httpGet(address, "/health/ready")).status, 200);
    await setCheck("a", "pass");
    await waitForUpstream("a");
    await cluster.waitFor("nginx does not serve the expected instances", async () =>
      deepEqual(await collectResponses(10), ["a"]),
    );
    await setCheck("c", "pass");
    await waitForUpstream("a", "c");
  });

  it("catches up after consul-template was down, while nginx keeps serving", async () => {
    await template.stop("SIGKILL");
    await setCheck("a", "fail");
    await sleep(2000);
    deepEqual(await collectResponses(10), ["a", "c"]);
    const previous = readRendered();
    template = start("consul-template");
    await waitForUpstream("c");
    await cluster.waitFor("nginx has not reloaded", async () => deepEqual(await collectResponses(10), ["c"]));

    // Simulate consul-template being killed after rendering but before reloading nginx.
    await template.stop("SIGKILL");
    writeFileSync(join(run, "nginx.conf"), previous);
    template = start("consul-template");
    await waitForUpstream("c");
    await setCheck("a", "pass");
    await waitForUpstream("a", "c");
  });

  it("keeps the last config while the agent is down or the token is revoked", async () => {
    const stopLoad = startLoad();
    await cluster.stopNode("agent-1");
    await sleep(20_000);
    deepEqual(upstreamAddresses(), ["a", "c"].map(addressOf));
    cluster.start("agent-1");
    await cluster.waitUntilReady();
    await setCheck("c", "fail");
    await waitForUpstream("a");
    await setCheck("c", "pass");
    await waitForUpstream("a", "c");

    const accessor = await cluster.api("agent-1", tokens.edge).get<{ AccessorID: string }>("acl/token/self");
    await cluster.api("server-1").delete(`acl/token/${accessor.AccessorID}`);
    await cluster.waitFor("the token is still valid", async () =>
      match(String(await cluster.api("agent-1", tokens.edge).get("catalog/services").catch(String)), /ACL not found/),
    );
    await setCheck("c", "fail");
    await sleep(10_000);
    deepEqual(upstreamAddresses(), ["a", "c"].map(addressOf));
    await setCheck("c", "pass");

    const { calls, failed } = await stopLoad();
    console.log(`      ${calls} requests, ${failed.length} failed`);
    deepEqual(failed, []);
    equal(template.starts, 1, "consul-template exited");
  });

  it("exits on the kubelet's SIGTERM", async () => {
    const interrupted = 12; // consul-template's exit code after a signal
    equal(await template.stop("SIGTERM"), interrupted);
  });

  it("passes keys to an application as environment variables, and restarts it when one changes", async () => {
    const file = join(dir, "environment.hcl");
    const [server, appLog] = [join(dir, "server.js"), join(dir, "app.log")];
    // Shell metacharacters in a value must reach the application unchanged.
    const specialValue = `it's $HOME "and" \`id\``;
    writeFileSync(
      server,
      `const log = (line) => require("fs").appendFileSync(${JSON.stringify(appLog)}, line + "\\n");
      log("started with " + process.env.DB_HOST);
      process.on("SIGTERM", () => setTimeout(() => (log("exited"), process.exit(0)), 1000));
      setInterval(() => undefined, 1000);`,
    );

    const text = readFileSync(join(folder, "environment.hcl"), "utf8");
    const changed = localize(text)
      .replaceAll("/run/orders", dir)
      .replace("node server.js", `node ${server}`)
      .replace('splay = "10s"', 'splay = "1s"');
    writeFileSync(file, changed);

    for (const [name, value] of Object.entries({ "db-host": specialValue, pool: "5" })) {
      await putConfig(`orders/${name}`, value);
    }
    const grant = { name: "edge", rules: buildAppRules({ services: [], kv: { read: ["config/orders/"], write: [] } }) };
    await cluster.applyAcl(
      buildGrantObjects({ project: "consul", stack: "test" }, [{ ...grant, secrets: [tokens.environment] }]),
    );

    const placement = { node: cluster.node("agent-1").address, pod: address, token: tokens.environment };
    const started = new Pod([program, `-config=${file}`], resolvePodEnv(placement));
    processes.push(started);
    const lines = () => readFileSync(appLog, "utf8").trim().split("\n");
    await eventually("the application has not started", () => {
      deepEqual(lines(), [`started with ${specialValue}`]);
    });
    await cluster.stopNode("agent-1");
    await sleep(15_000);
    cluster.start("agent-1");
    await cluster.waitUntilReady();
    equal(lines().length, 1, "the application was stopped during the agent outage");

    await putConfig("orders/db-host", "second");
    const all = [`started with ${specialValue}`, "exited", "started with second"];
    await eventually("the application has not restarted", () => {
      deepEqual(lines(), all);
    });

    await started.stop("SIGTERM");
    deepEqual(lines(), [...all, "exited"]);
    equal(started.starts, 1);
  });

  for (const shell of ["sh", "bash --posix"]) {
    it(`starts the application whatever a key's name and value, in ${shell}`, async () => {
      const printed = join(dir, `printed-by-${shell.slice(0, 2)}.json`);
      const [script, file] = [join(dir, "print.js"), join(dir, "any-key.hcl")];
      writeFileSync(script, `require("fs").writeFileSync(${JSON.stringify(printed)}, JSON.stringify(process.env));`);
      const config = readFileSync(join(folder, "environment.hcl"), "utf8")
        .replaceAll("/run/orders", dir)
        .replace('"sh"', JSON.stringify(shell.split(" ")).slice(1, -1))
        .replace("node server.js", `node ${script}`);
      writeFileSync(file, config);

      const harmful = ["2fa", "a b", "a;exit", "it's", "配置", "path", "uid", "optind", "ld-preload", "node-options"];
      const keys = {
        ...Object.fromEntries(harmful.map((name) => [name, "--banana"])),
        binary: "a\0b",
        large: "x".repeat(200_000),
        "log.level": "debug\n'",
      };
      for (const [name, value] of Object.entries(keys)) await putConfig(`orders/${encodeURIComponent(name)}`, value);

      const placement = { node: cluster.node("agent-1").address, pod: address, token: cluster.managementToken };
      const started = new Pod([program, `-config=${file}`], resolvePodEnv(placement));
      processes.push(started);

      const readEnvironment = () => JSON.parse(readFileSync(printed, "utf8")) as Record<string, string>;
      await eventually("the application has not started", () => equal(readEnvironment().LOG_LEVEL, "debug\n'"));
      match(started.logs, /ignored the key for LARGE/);
      await started.stop("SIGTERM");
    });
  }

  it("never logs its token", () => {
    const logs = processes.map((each) => each.logs).join("\n");
    match(logs, /executing command/);
    for (const token of Object.values(tokens)) ok(!logs.includes(token));
  });
});
