import { deepEqual, match } from "assert/strict";
import { once } from "events";
import { createServer } from "http";
import { setTimeout as sleep } from "timers/promises";
import { describeSpringGateway, httpPort } from "../support/clients/containers";
import { readClientRow } from "../support/clients/table";
import { buildAppEnv, httpGet, Pod, resolvePodEnv } from "../support/local/app-pod";
import { useCluster } from "../support/local/cluster";
import { useCleanups } from "../support/runner/cleanup";
import { buildExampleOrSkip } from "../support/runner/tools";

const locator = { name: "SPRING_CLOUD_GATEWAY_SERVER_WEBFLUX_DISCOVERY_LOCATOR_ENABLED", value: "true" };

describe("Spring Cloud Gateway, as in docs/reference/clients.md", function () {
  this.timeout("30m"); // Consul and the gateway may have to be built first
  const cluster = useCluster({ servers: 1 });
  const defer = useCleanups();
  const orders = `${cluster.prefix}.100`;
  const gateways = {
    row: readClientRow("Spring Cloud Gateway").variables,
    refreshedLocator: [locator, { name: "SPRING_PROFILES_ACTIVE", value: "discovery-refresh" }],
    // The control.
    locator: [locator],
  };
  const addressOf = (name: string): string => `${cluster.prefix}.${101 + Object.keys(gateways).indexOf(name)}`;

  async function callOrders(): Promise<Record<string, number>> {
    const call = async (name: string) => [name, (await httpGet(addressOf(name), "/orders/a")).status] as const;
    return Object.fromEntries(await Promise.all(Object.keys(gateways).map(call)));
  }

  before(async function () {
    const build = await buildExampleOrSkip(this, "spring-gateway");
    const server = createServer(({ url }, response) => response.writeHead(url === "/a" ? 200 : 400).end());
    await once(server.listen(httpPort, orders), "listening");
    defer(() => server[Symbol.asyncDispose]());

    for (const [name, variables] of Object.entries(gateways)) {
      const { command, env } = describeSpringGateway(build, addressOf(name));
      const placement = { node: cluster.node("agent-1").address, pod: addressOf(name), token: cluster.managementToken };
      const podEnv = resolvePodEnv(placement, [...buildAppEnv("gateway", "heartbeat"), ...variables]);
      const pod = new Pod(command, { ...podEnv, ...env });
      defer(() => pod.stop("SIGKILL"));

      const hasStarted = () => Promise.resolve().then(() => match(pod.logs, /Started App/));
      await cluster.waitFor(`${name} has not started`, hasStarted, 300);
    }
  });

  it("routes to a service's first instance once it passes, and only while it does", async () => {
    const agent = cluster.api("agent-1");
    const waitForStatuses = (expected: object) =>
      cluster.waitFor("a gateway has another status", async () => deepEqual(await callOrders(), expected));

    await agent.put("agent/service/register", {
      Name: "orders",
      Address: orders,
      Port: httpPort,
      Check: { TTL: "1h" },
    });
    // Until every gateway has seen the catalog change. Its watch pauses for a second.
    await sleep(10_000);
    await agent.put("agent/check/pass/service:orders");
    await waitForStatuses({ row: 200, refreshedLocator: 200, locator: 404 });

    await agent.put("agent/check/fail/service:orders");
    await waitForStatuses({ row: 503, refreshedLocator: 404, locator: 404 });
  });
});
