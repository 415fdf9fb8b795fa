import { deepEqual, match } from "assert/strict";
import { once } from "events";
import { createServer } from "http2";
import { buffer } from "stream/consumers";
import { setTimeout as sleep } from "timers/promises";
import { buildJavaCommand } from "../support/clients/containers";
import { buildAppEnv, Pod, resolvePodEnv } from "../support/local/app-pod";
import { useCluster } from "../support/local/cluster";
import { useCleanups } from "../support/runner/cleanup";
import { buildExampleOrSkip } from "../support/runner/tools";

const port = 9090;
/** The default of `drainSeconds`. */
const drainMs = 10_000;

describe("a gRPC caller with net.devh's starter, as in docs/reference/clients.md", function () {
  this.timeout("30m"); // Consul and the caller may have to be built first
  const cluster = useCluster({ servers: 1 });
  const defer = useCleanups();
  const { prefix } = cluster;
  const instances = { old: `${prefix}.101`, new: `${prefix}.102` };
  const callers = { refreshed: `${prefix}.111`, control: `${prefix}.112` };
  let calls: { readonly instance: string; readonly request: string }[] = [];

  async function startInstance(instance: string, address: string): Promise<void> {
    const server = createServer((request, response) => {
      void buffer(request).then((body) => {
        calls.push({ instance, request: body.toString() });
        response.addTrailers({ "grpc-status": "0" });
        // The frame of an empty message.
        response.writeHead(200, { "content-type": "application/grpc" }).end(Buffer.alloc(5));
      }, String);
    });
    await once(server.listen(port, address), "listening");
    defer(() => server.close());
  }

  function register(ID: keyof typeof instances, Status: string): Promise<void> {
    const definition = { ID, Name: "orders", Address: instances[ID], Port: port, Check: { TTL: "1h", Status } };
    return cluster.api("agent-1").put("agent/service/register", definition);
  }

  /** @returns the instances that each caller sends its next calls to */
  async function observeCalls(): Promise<Record<string, string[]>> {
    const listCalled = (caller: string): string[] =>
      calls.filter(({ request }) => request.endsWith(caller)).map(({ instance }) => instance);

    calls = [];
    while (Object.values(callers).some((caller) => listCalled(caller).length < 6)) await sleep(50);
    return Object.fromEntries(
      Object.entries(callers).map(([name, caller]) => [name, [...new Set(listCalled(caller))].sort()]),
    );
  }

  const waitForCalls = (expected: object) =>
    cluster.waitFor("the callers use other instances", async () => deepEqual(await observeCalls(), expected));

  before(async function () {
    const command = buildJavaCommand(await buildExampleOrSkip(this, "spring-grpc"));
    for (const [name, address] of Object.entries(instances)) await startInstance(name, address);
    await register("old", "passing");

    for (const [name, address] of Object.entries(callers)) {
      const placement = { node: cluster.node("agent-1").address, pod: address, token: cluster.managementToken };
      const pod = new Pod(command, {
        ...resolvePodEnv(placement, buildAppEnv("caller", "heartbeat")),
        GRPC_CLIENT_ORDERS_ADDRESS: "discovery:///orders",
        GRPC_CLIENT_ORDERS_NEGOTIATIONTYPE: "plaintext",
        SPRING_PROFILES_ACTIVE: name === "refreshed" ? "discovery-refresh" : "default",
      });
      defer(() => pod.stop("SIGKILL"));

      const hasStarted = () => Promise.resolve().then(() => match(pod.logs, /Started App/));
      await cluster.waitFor(`${name} has not started`, hasStarted, 300);
    }
  });

  it("notices a new, a hidden and a recovered instance only with the page's class", async () => {
    const agent = cluster.api("agent-1");
    await register("new", "critical");
    // Until both callers have seen the catalog change.
    await sleep(drainMs);

    await agent.put("agent/check/pass/service:new");
    await waitForCalls({ refreshed: ["new", "old"], control: ["old"] });

    await agent.put("agent/check/fail/service:old");
    await waitForCalls({ refreshed: ["new"], control: ["old"] });

    await agent.put("agent/check/pass/service:old");
    await waitForCalls({ refreshed: ["new", "old"], control: ["old"] });
  });
});
