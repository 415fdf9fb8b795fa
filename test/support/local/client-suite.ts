import { deepEqual, equal, match, ok } from "assert/strict";
import { once } from "events";
import { mkdtempSync, readFileSync, rmSync } from "fs";
import { createServer } from "http";
import { tmpdir } from "os";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { isDeepStrictEqual } from "util";
import { parse } from "yaml";
import { Api } from "../../../cli/local-cluster/api";
import { Cluster, loopbackConfig, startCluster } from "../../../cli/local-cluster/supervisor";
import { programDir } from "../../../cli/project/paths";
import { logToStderr } from "../../../cli/tools/progress";
import { EnvVar } from "../../../components/kubernetes/app-access";
import { buildExample, Example, ToolchainMissingError } from "../../../hack/tools/examples";
import { buildAppRules, buildGrantObjects } from "../../../lib/consul/application-acl";
import { ports } from "../../../lib/consul/config";
import { buildAppEnv, httpGet, Pod, resolvePodEnv } from "./app-pod";
import { queryDns } from "./dns-client";

/** An application in examples/. All of them must pass the same tests, whatever their language. */
export interface ClientApp {
  /** Its directory in examples/. */
  readonly example: Example;
  /** The first three octets of its loopback addresses. */
  readonly prefix: string;
  /** Returns the command that starts it. @param artifact the path of the build output */
  command(artifact: string): readonly string[];
  /** Its Kubernetes manifest, relative to examples/. */
  readonly manifest: string;
  /** The KV key that holds its configuration. */
  readonly key: string;
  /** Its exit code after SIGTERM. */
  readonly exitCode: number;
}

const token = "0de50000-0000-4000-8000-0000000000c1";
const name = "orders";

/** Reads the container spec from an application's Deployment. */
function readContainer(file: string) {
  type Probe = { httpGet: { path: string } };
  type Container = { env: EnvVar[]; livenessProbe: Probe; readinessProbe: Probe };
  type Deployment = { spec: { template: { spec: { containers: [Container] } } } };
  const text = readFileSync(join(programDir, "examples", file), "utf8");
  return (parse(text) as Deployment).spec.template.spec.containers[0];
}

/** Defines the tests of an application against a real cluster, with a token like those that `consul:apps` creates. */
export function describeClientApp(app: ClientApp): void {
  describe(`examples/${app.example}`, function () {
    this.timeout(600_000);
    const address = `${app.prefix}.101`;
    const container = readContainer(app.manifest);
    const cleanups: (() => unknown)[] = [];
    const pods: Pod[] = [];
    let cluster: Cluster;
    let command: readonly string[];
    /** The agent of another node, which other applications would query. */
    let remoteAgent: Api;

    before(async function () {
      this.timeout(1_800_000); // Consul and the example may have to be built first
      try {
        command = app.command(await buildExample(app.example, logToStderr));
      } catch (error) {
        if (!(error instanceof ToolchainMissingError)) throw error;
        console.log(`      skipped: ${error.message}`);
        return this.skip();
      }

      const dir = mkdtempSync(join(tmpdir(), `consul-${app.example}-`));
      cleanups.push(() => rmSync(dir, { recursive: true, force: true }));
      cluster = await startCluster({ dir, config: loopbackConfig(app.prefix, 3, 2) });
      cleanups.push(() => cluster.stop());

      const read = ["config/application/", "config/orders/", "config/orders,"];
      const rules = buildAppRules({ services: [name], kv: { read, write: [] } });
      await cluster.applyAcl(
        buildGrantObjects({ project: "consul", stack: "test" }, [{ name, rules, secrets: [token] }]),
      );
      remoteAgent = cluster.api("agent-2", null);
      await setGreeting("hello from the configuration");
    });
    afterEach(function () {
      if (this.currentTest?.state === "failed") console.log(`application log: ${pods.at(-1)?.logs.slice(-5000) ?? ""}`);
    });
    after(async () => {
      for (const pod of pods) await pod.stop("SIGKILL");
      for (const cleanup of cleanups.reverse()) await cleanup();
    });

    function startPod(extraEnv: Record<string, string> = {}): Pod {
      const placement = { node: cluster.node("agent-1").address, pod: address, token };
      const pod = new Pod(command, { ...resolvePodEnv(placement, container.env), ...extraEnv });
      pods.push(pod);
      return pod;
    }

    const setGreeting = (greeting: string) => cluster.api("server-1").put(`kv/${app.key}`, `greeting: ${greeting}\n`);
    const fetchGreeting = async () => {
      const { status, body } = await httpGet(address, "/");
      equal(status, 200, body);
      return (JSON.parse(body) as { greeting: string }).greeting;
    };
    const discover = async () => {
      const instances = await remoteAgent.get<{ Service: { Address: string; Port: number } }[]>(
        `health/service/${name}?passing`,
      );
      return instances.map(({ Service }) => `${Service.Address}:${Service.Port}`);
    };
    const assertDiscoverable = async () => deepEqual(await discover(), [`${address}:8080`]);
    const assertNotDiscoverable = async () => deepEqual(await discover(), []);
    const agent = () => cluster.api("agent-1");
    /** Lists the IDs of the application's instances on its node's agent. */
    const listLocalInstances = async () =>
      Object.keys(await agent().get<object>("agent/services")).filter((id) => id.startsWith(`${name}-`));
    const secondsSince = (startedAt: number) => (Date.now() - startedAt) / 1000;
    const waitFor = (problem: string, attempt: () => Promise<unknown>) => cluster.waitFor(problem, attempt, 120);

    let pod: Pod;

    it("uses only environment variables that the Consul stack provides", () => {
      const provided = buildAppEnv(name);
      const isProvided = (variable: EnvVar) => provided.some((other) => isDeepStrictEqual(variable, other));

      deepEqual(
        container.env.filter((variable) => !isProvided(variable)),
        [],
      );
    });

    it("recovers on its own if its agent is down when it starts", async () => {
      await cluster.stopNode("agent-1");
      pod = startPod();
      await sleep(5000);
      await assertNotDiscoverable();

      cluster.start("agent-1");
      const startedAt = Date.now();
      await waitFor("the application is not discoverable", assertDiscoverable);
      console.log(
        `      found ${secondsSince(startedAt).toFixed(1)} s after its agent was started; starts: ${pod.starts}`,
      );

      equal(await fetchGreeting(), "hello from the configuration", "the application did not load its configuration");
      equal((await httpGet(address, container.livenessProbe.httpGet.path)).status, 200);
      equal((await httpGet(address, container.readinessProbe.httpGet.path)).status, 200);
    });

    it("registers a TTL check", async () => {
      type Check = { ServiceName: string; Type: string; Status: string };
      const checks = Object.values(await agent().get<Record<string, Check>>("agent/checks")).filter(
        (check) => check.ServiceName === name,
      );
      deepEqual(
        checks.map(({ Type, Status }) => [Type, Status]),
        [["ttl", "passing"]],
      );
    });

    it("is discoverable over DNS, and discovers other services", async () => {
      const dns = { address: cluster.node("agent-2").address, port: ports.dns };
      const { answers } = await queryDns(dns, `${name}.service.consul`);
      deepEqual(
        answers.map((answer) => (answer as { data: unknown }).data),
        [address],
      );

      const { status, body } = await httpGet(address, "/find/consul");
      equal(status, 200, body);
      deepEqual(
        (JSON.parse(body) as { address: string; port: number }[]).map((peer) => `${peer.address}:${peer.port}`).sort(),
        [11, 12, 13].map((last) => `${app.prefix}.${last}:${ports.rpc}`),
      );
    });

    it("picks up configuration changes", async () => {
      const delays: number[] = [];
      for (const next of ["one", "two", "three", "four", "five"]) {
        await sleep(Math.random() * 3000);
        await setGreeting(next);
        const startedAt = Date.now();
        await waitFor(`the greeting has not changed to ${next}`, async () => {
          equal(await fetchGreeting(), next);
        });
        delays.push(secondsSince(startedAt));
      }

      console.log(`      changes were seen after ${delays.map((delay) => delay.toFixed(1)).join(", ")} s`);
      ok(Math.max(...delays) < 15, "a change took too long to apply");
    });

    /** Polls discovery. @returns a function that stops polling and reports the first and last miss, and their count */
    function watchDiscovery(): () => Promise<{ first: number; last: number; missed: number }> {
      const watch = { stopped: false, first: 0, last: 0, missed: 0 };
      const watcher = (async () => {
        while (!watch.stopped) {
          await sleep(50);
          if ((await discover()).length > 0) continue;
          watch.last = Date.now();
          watch.first ||= watch.last;
          watch.missed++;
        }
      })();
      return async () => {
        watch.stopped = true;
        await watcher;
        return watch;
      };
    }

    it("stays discoverable while its agent is down for 2 s", async () => {
      const stopWatching = watchDiscovery();
      await cluster.stopNode("agent-1");
      await sleep(2000);
      cluster.start("agent-1");
      await cluster.waitUntilReady();
      await sleep(15_000);

      const { first, last, missed } = await stopWatching();
      equal(missed, 0, `not found for ${(last - first) / 1000} s`);
    });

    it("registers again after its agent loses its data", async () => {
      const delays: number[] = [];
      const { starts } = pod;
      const countRegistrations = () => pod.logs.match(/\bregister(ed|ing service)\b/gi)?.length ?? 0;

      for (let round = 0; round < 3; round++) {
        const countBefore = countRegistrations();
        await cluster.stopNode("agent-1");
        cluster.wipe("agent-1");
        await sleep(2000);

        const stopWatching = watchDiscovery();
        cluster.start("agent-1");
        // The catalog keeps the instance until the agent syncs. If it registers again before that, no lookup misses it.
        await cluster.waitUntilReady();
        // The agent's startup time depends on the host, so it is not counted.
        const agentReadyAt = Date.now();
        await sleep(15_000);
        await waitFor("the application is not discoverable again", assertDiscoverable);

        const { last, missed } = await stopWatching();
        equal((await listLocalInstances()).length, 1, "the instance is not registered with the agent");
        ok(countRegistrations() > countBefore, "the application did not have to register again");
        delays.push(missed === 0 ? 0 : Math.max(0, last - agentReadyAt) / 1000);
      }

      equal(pod.starts, starts, "the application was restarted");
      console.log(`      found ${delays.map((delay) => delay.toFixed(1)).join(", ")} s after its empty agent was back`);
      // One round can be slow through no fault of the application: missed gossip is repaired only after 30 to 60 s.
      const [, median = Infinity] = delays.toSorted((a, b) => a - b);
      ok(median < 10, `the application registers again too slowly: ${delays.join(", ")} s`);
    });

    it("drops out of discovery after it is killed, even if another process takes over its address", async () => {
      await pod.stop("SIGKILL");
      const startedAt = Date.now();
      await assertDiscoverable();

      const other = createServer((_, response) => response.end("another application"));
      await once(other.listen(8080, address), "listening");
      await waitFor("a dead instance is still discoverable", assertNotDiscoverable);
      console.log(`      found for ${secondsSince(startedAt).toFixed(1)} s after it was killed`);

      await sleep(10_000);
      await assertNotDiscoverable();
      await new Promise((closed) => other.close(closed));
    });

    /**
     * Calls the application continuously, like a client that caches DNS answers for the full TTL of 5 s.
     * @returns a function that stops the client and reports its calls
     */
    function startClient(): () => Promise<{ calls: number; failures: string[] }> {
      const caller = { stopped: false, calls: 0, failures: [] as string[] };
      const calling = (async () => {
        let cached: string[] = [];
        let cachedAt = 0;
        while (!caller.stopped) {
          await sleep(20);
          if (Date.now() - cachedAt > 5000) {
            cached = await discover();
            cachedAt = Date.now();
          }

          for (const endpoint of cached) {
            caller.calls++;
            const result = await httpGet(endpoint.replace(":8080", ""), "/").catch((error: unknown) => String(error));
            if (typeof result === "string" || result.status !== 200) caller.failures.push(JSON.stringify(result));
          }
        }
      })();
      return async () => {
        caller.stopped = true;
        await calling;
        return caller;
      };
    }

    it("deregisters on SIGTERM and drains until cached addresses expire, so that no call fails", async () => {
      pod = startPod();
      await waitFor("the application is not discoverable", assertDiscoverable);
      const stopClient = startClient();
      await sleep(1000);

      const startedAt = Date.now();
      const status = await pod.stop("SIGTERM");
      const stoppedAfter = secondsSince(startedAt);

      await assertNotDiscoverable();
      deepEqual(await listLocalInstances(), []);
      const { calls, failures } = await stopClient();
      console.log(
        `      stopped ${stoppedAfter.toFixed(1)} s after SIGTERM, ${calls} calls, ${failures.length} failed`,
      );
      deepEqual(failures, []);
      ok(calls > 50);
      equal(status, app.exitCode);
    });

    it("fails no call without draining, if a preStop hook enables maintenance mode and waits", async () => {
      pod = startPod({ DRAIN_SECONDS: "0" });
      await waitFor("the application is not discoverable", assertDiscoverable);
      const stopClient = startClient();
      await sleep(1000);

      const [id = ""] = await listLocalInstances();
      await cluster.api("agent-1", token).put(`agent/service/maintenance/${id}?enable=true`);
      await sleep(6000);
      await assertNotDiscoverable();
      await pod.stop("SIGTERM");
      await sleep(1000);

      const { calls, failures } = await stopClient();
      deepEqual(failures, []);
      ok(calls > 50);
      deepEqual(await listLocalInstances(), []);
    });

    it("never logs its token", () => {
      const allLogs = pods.map(({ logs }) => logs).join("\n");
      match(allLogs, /regist/i);
      ok(!allLogs.includes(token));
    });
  });
}
