import { deepEqual } from "assert/strict";
import { openDeployment } from "../../cli/deployment/deployment";
import { listInstances } from "../../cli/health/applications/query-registrations";
import { useCluster } from "../support/local/cluster";

describe("what the commands around the controller need from Consul", function () {
  this.timeout(300_000);
  const cluster = useCluster({ servers: 1, agents: 1 });
  const register = (service: object) => cluster.api("agent-1").put("agent/service/register", service);

  it("`status` can tell which instances have only Spring's heartbeat", async () => {
    const heartbeat = { TTL: "10m", Status: "passing" };
    const target = new URL(cluster.api("agent-1").address);
    const http = { HTTP: `${target.origin}/v1/status/leader`, Interval: "10m" };
    const Meta = { secure: "false" };

    const services = {
      spring: { Meta, Checks: [heartbeat] },
      "old-spring": { Tags: ["secure=false"], Checks: [heartbeat] },
      "spring-with-tcp": { Meta, Checks: [heartbeat, { TCP: target.host, Interval: "10m" }] },
      "spring-with-http": { Meta, Checks: [heartbeat, http] },
      "spring-without-check": { Meta },
      other: { Checks: [heartbeat] },
    };
    for (const [ID, fields] of Object.entries(services)) await register({ ID, Name: "orders", Port: 8080, ...fields });

    const { consul } = await openDeployment("local", { dir: cluster.dir, config: cluster.config });
    await cluster.waitFor("the catalog has other instances", async () => {
      const instances = await listInstances(consul, ["orders"]);
      const found = instances.filter(({ hasOnlySpringHeartbeat }) => hasOnlySpringHeartbeat);

      deepEqual(
        instances.map(({ port }) => port),
        Array(6).fill(8080),
      );
      deepEqual(found.map(({ id }) => id).sort(), ["old-spring", "spring", "spring-with-tcp"]);
    });
  });
});
