import { deepEqual, equal, ok, rejects } from "assert/strict";
import { once } from "events";
import { createServer } from "http";
import { join } from "path";
import { buildAppRules, buildGrantObjects } from "../../lib/consul/acl/applications";
import { SpringDiscovery } from "../../lib/apps/spring-environment";
import { buildAppEnv, httpGet, Pod, resolvePodEnv, runHook } from "../support/local/app-pod";
import { listDistinct, startRecordingProxy } from "../support/local/recording-proxy";
import { buildSpringCommand } from "../support/local/spring";
import { useCluster } from "../support/local/cluster";
import { itWeekly } from "../support/runner/scope";

type Env = Record<string, string>;

const token = "0de50000-0000-4000-8000-0000000000d4";

/** The release tier runs every test on one version for each mode, and on the others only what differs. */
const versions = [
  { version: "5.1", example: "spring-stock", mode: "heartbeat", registersAgain: false, test: it },
  { version: "5.0", example: "spring-stock-5.0", mode: "heartbeat", registersAgain: false, test: itWeekly },
  { version: "4.3", example: "spring-stock-4.3", mode: "heartbeat", registersAgain: true, test: itWeekly },
  { version: "2.2", example: "spring-stock-2.2", mode: "http-check", registersAgain: false, test: it },
] as const;

describe("an unchanged Spring service with consul:springDiscovery", function () {
  this.timeout(1_800_000); // Consul and the examples may have to be built first
  const pods: Pod[] = [];
  // Defined before the cluster's hooks, because it needs a running agent.
  after(removePods);
  const cluster = useCluster();
  const { prefix } = cluster;
  const [oldAddress, newAddress] = [`${prefix}.101`, `${prefix}.102`];

  before(async () => {
    const rules = buildAppRules({ services: ["orders"], kv: { read: [], write: [] }, preset: "spring" });
    const grant = { name: "orders", rules, secrets: [token] };
    await cluster.applyAcl(buildGrantObjects({ project: "consul", stack: "test" }, [grant]));
    await cluster.api("server-1").put("kv/config/orders/data", "greeting: hello\n");
  });
  afterEach(function () {
    if (this.currentTest?.isFailed()) console.log(`application log: ${pods.at(-1)?.logs.slice(-3000) ?? ""}`);
  });

  function buildEnv(mode: SpringDiscovery, pod: string): Env {
    return {
      ...resolvePodEnv({ node: cluster.node("agent-1").address, pod, token }, buildAppEnv("orders", mode)),
      // A real pod has only its own address.
      SERVER_ADDRESS: pod,
      SPRING_CLOUD_CONSUL_DISCOVERY_IPADDRESS: pod,
    };
  }

  async function startPod(command: readonly string[], env: Env): Promise<Pod> {
    const pod = new Pod(command, env);
    pods.push(pod);

    const isPassing = async () => ok((await listPassing()).includes(env.POD_IP ?? ""));
    await cluster.waitFor("the instance does not pass", isPassing, 300);
    return pod;
  }

  async function removePods(): Promise<void> {
    for (const pod of pods.splice(0)) await pod.stop("SIGKILL");
    await removeRegistrations();
  }

  async function removeRegistrations(): Promise<void> {
    const agent = cluster.api("agent-1");
    const ids = Object.keys(await agent.get<object>("agent/services")).filter((id) => id.startsWith("orders"));
    for (const id of ids) await agent.put(`agent/service/deregister/${id}`);
  }

  async function listPassing(): Promise<string[]> {
    const entries = await cluster
      .api("server-1")
      .get<{ Service: { Address: string } }[]>("health/service/orders?passing");
    return entries.map(({ Service }) => Service.Address);
  }

  const waitForPassing = (...addresses: string[]) =>
    cluster.waitFor("other instances pass", async () => deepEqual(await listPassing(), addresses), 120);

  for (const [mode, test] of [
    ["none", itWeekly],
    ["heartbeat", it],
  ] as const) {
    test(`sends the same requests as the callee of the availability table: ${mode}`, async function () {
      async function record(command: readonly string[]): Promise<object> {
        const { address } = cluster.node("agent-1");
        const proxy = await startRecordingProxy(address);
        const endpoint = {
          CONFIG_SERVICE_PORT: String(proxy.port),
          CONSUL_HTTP_ADDR: `http://${address}:${proxy.port}`,
        };
        const isWatching = () =>
          Promise.resolve(void ok(proxy.requests.some(({ line }) => /catalog.*index/.test(line))));

        try {
          await waitForPassing();
          const pod = await startPod(command, { ...buildEnv(mode, oldAddress), ...endpoint });
          await cluster.waitFor("the catalog is not watched", isWatching);
          await pod.stop("SIGTERM");
        } finally {
          proxy.close();
        }
        // These depend on timing: a heartbeat while Spring starts or stops, and the watch that follows after 55 s.
        return listDistinct(proxy.requests.filter(({ line }) => !/check\/fail|application.*wait/.test(line)));
      }

      const spring = await record(await buildSpringCommand(this, "spring-stock"));

      deepEqual(await record([process.execPath, join(__dirname, "../support/e2e/pods/stock.js")]), spring);
    });
  }

  for (const { version, example, mode, registersAgain, test } of versions) {
    describe(`version ${version} with ${mode}`, () => {
      const contextPath = { SERVER_SERVLET_CONTEXTPATH: "/shop" };
      const get = async (path: string) => (await httpGet(newAddress, `/shop${path}`)).body;
      let command: string[];
      let env: Env;
      let pod: Pod;

      before(async function () {
        command = await buildSpringCommand(this, example);
        env = { ...buildEnv(mode, newAddress), ...contextPath };
      });
      after(removePods);

      test("moves callers to a new pod on the same node before the old one stops", async () => {
        const management = { MANAGEMENT_SERVER_PORT: "8081", MANAGEMENT_SERVER_ADDRESS: oldAddress };
        const oldEnv = { ...buildEnv(mode, oldAddress), ...contextPath, ...management };
        await rejects(runHook("startupProbe", env), /no passing instance/);

        const [oldPod, newPod] = await Promise.all([startPod(command, oldEnv), startPod(command, env)]);
        pod = newPod;
        await runHook("startupProbe", env);
        await cluster.waitFor("the old pod gets no calls", async () => equal(await get("/choose/orders"), oldAddress));

        await runHook("preStop", oldEnv);
        for (let count = 0; count < 4; count++) equal(await get("/choose/orders"), newAddress);
        deepEqual(JSON.parse(await get("/find/orders")), [newAddress]);

        await oldPod.stop("SIGTERM");
        deepEqual(await listPassing(), [newAddress]);
      });

      test("stays healthy and live while its agent is down, and passes again afterwards", async () => {
        await runHook("livenessProbe", env);
        await runHook("livenessProbe", { ...env, CONSUL_HTTP_TOKEN: "revoked" });

        await cluster.kill("agent-1");
        try {
          await runHook("livenessProbe", env);
          equal((await httpGet(newAddress, "/shop/actuator/health")).status, 200);
        } finally {
          cluster.start("agent-1");
        }

        await cluster.waitFor("the instance does not pass", () => runHook("startupProbe", env));
      });

      const testLoss = registersAgain ? it : test;
      testLoss(`${registersAgain ? "registers again" : "fails its liveness probe"} if the agent loses it`, async () => {
        if (pods.length === 0) pod = await startPod(command, env);
        await removeRegistrations();

        if (!registersAgain) {
          await waitForPassing();
          await rejects(runHook("livenessProbe", env), /has no instance/);
          await pod.stop("SIGKILL");
          pod = await startPod(command, env);
        }

        await cluster.waitFor("the instance does not pass", () => runHook("startupProbe", env));
      });

      test("leaves discovery when it is killed, although another service gets its address", async () => {
        const other = createServer(({ url = "" }, response) =>
          response.writeHead(url.endsWith("/actuator/health") ? 200 : 404).end(),
        );
        await waitForPassing(newAddress);
        await pod.stop("SIGKILL");
        await once(other.listen(8080, newAddress), "listening");

        try {
          if (mode === "http-check") await once(other, "request");
          await waitForPassing();
        } finally {
          other.close().closeAllConnections();
        }
      });
    });
  }
});
