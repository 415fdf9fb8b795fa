// The retry that docs/reference/spring.md offers, in a real Spring caller. No controller runs, so a dead instance stays listed.
import { deepEqual, equal, ok } from "assert/strict";
import { once } from "events";
import { createServer, Server } from "http";
import { delimiter, join } from "path";
import { parse } from "yaml";
import { extractSection } from "../support/docs/documents";
import { buildAppEnv, httpGet, Pod, resolvePodEnv } from "../support/local/app-pod";
import { useCluster } from "../support/local/cluster";
import { readProjectFile } from "../support/project/project-files";
import { useCleanups } from "../support/runner/cleanup";
import { buildExampleOrSkip } from "../support/runner/tools";

const clients = ["RestTemplate", "Feign", "WebClient"];
/** The load balancer takes turns, so these reach both instances. */
const callsPerKind = 10;

function readDocumentedVariables(): Record<string, string> {
  const section = extractSection(readProjectFile("docs/reference/spring.md"), "## Retry refused connections");
  const { env } = parse(/```yaml\n([^`]+)/.exec(section)?.[1] ?? "") as { env: { name: string; value: string }[] };
  return Object.fromEntries(env.map(({ name, value }) => [name, value]));
}

describe("a Spring caller with the documented retry", function () {
  this.timeout("30m"); // Consul and the caller may have to be built first
  const cluster = useCluster({ servers: 1 });
  const defer = useCleanups();
  const [caller, healthy, faulty] = [101, 102, 103].map((n) => `${cluster.prefix}.${n}`) as [string, string, string];

  /** The ID of each request that an instance has received. */
  const received: string[] = [];
  let fault: "none" | "reset" | "error" = "none";
  let faultyServer: Server;
  let pod: Pod | undefined;
  let callCount = 0;

  async function startInstance(address: string): Promise<Server> {
    const server = createServer((request, response) => {
      received.push(request.url?.slice(1) ?? "");
      request.resume().on("end", () => {
        if (address === healthy || fault === "none") response.end(address);
        else if (fault === "error") response.writeHead(503).end();
        else request.socket.resetAndDestroy();
      });
    });
    await once(server.listen(8080, address), "listening");
    defer(() => server.close().closeAllConnections());

    const instance = { ID: address, Name: "stock", Address: address, Port: 8080 };
    await cluster.api("agent-1").put("agent/service/register", instance);
    return server;
  }

  async function call(client: string, method: string) {
    const id = String(++callCount);
    const { status, body } = await httpGet(caller, `/call?client=${client}&method=${method}&id=${id}`);
    return { hasFailed: status !== 200, body, receipts: received.filter((other) => other === id).length };
  }

  async function countOutcomes(client: string, method: string): Promise<{ failed: number; repeated: number }> {
    const counts = { failed: 0, repeated: 0 };
    for (let i = 0; i < callsPerKind; i++) {
      const { hasFailed, receipts } = await call(client, method);
      if (hasFailed) counts.failed++;
      if (receipts > 1) counts.repeated++;
    }
    return counts;
  }

  /** It also leaves pooled connections to that instance. */
  async function waitUntilFaultyInstanceServes(): Promise<void> {
    fault = "none";
    for (const client of clients) {
      await cluster.waitFor(
        `${client} does not reach it`,
        async () => equal((await call(client, "GET")).body, faulty),
        300,
      );
    }
  }

  before(async function () {
    const target = await buildExampleOrSkip(this, "spring-caller");
    await startInstance(healthy);
    faultyServer = await startInstance(faulty);

    const classPath = [join(target, "classes"), join(target, "dependency/*")].join(delimiter);
    const addresses = { node: cluster.node("agent-1").address, pod: caller, token: "" };
    pod = new Pod(["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx128m", "-cp", classPath, "demo.App"], {
      ...resolvePodEnv(addresses, buildAppEnv("orders", "heartbeat")),
      ...readDocumentedVariables(),
      SERVER_ADDRESS: caller,
      SPRING_CLOUD_CONSUL_DISCOVERY_REGISTER: "false",
    });
    defer(() => pod?.stop("SIGKILL"));
  });

  beforeEach(waitUntilFaultyInstanceServes);
  afterEach(function () {
    if (this.currentTest?.isFailed()) console.log(`application log: ${pod?.logs.slice(-3000) ?? ""}`);
  });

  for (const [name, description] of [
    ["reset", "dies"],
    ["error", "responds with 503"],
  ] as const) {
    it(`repeats no POST if the instance ${description} after it has received the request`, async () => {
      fault = name;

      for (const client of clients) {
        const { failed, repeated } = await countOutcomes(client, "POST");
        deepEqual({ client, repeated }, { client, repeated: 0 });
        ok(failed > 0, `no POST of ${client} has reached the faulty instance`);
      }
    });
  }

  it("fails no call while a crashed instance is listed", async () => {
    faultyServer.close().closeAllConnections();

    for (const client of clients) {
      for (const method of ["POST", "GET"]) {
        deepEqual(
          { client, method, ...(await countOutcomes(client, method)) },
          { client, method, failed: 0, repeated: 0 },
        );
      }
    }
    equal((await cluster.api("agent-1").get<unknown[]>("health/service/stock?passing")).length, 2);
  });
});
