import { doesNotMatch, equal, match } from "assert/strict";
import { describeSpringGateway } from "../support/clients/containers";
import { buildAppEnv, httpGet, Pod, resolvePodEnv } from "../support/local/app-pod";
import { useCluster } from "../support/local/cluster";
import { buildExampleOrSkip } from "../support/runner/tools";

describe("a Spring service on WebFlux", function () {
  this.timeout("30m"); // Consul and the service may have to be built first
  let pod: Pod | undefined;
  after(() => pod?.stop("SIGKILL"));
  const cluster = useCluster({ servers: 1 });
  const address = `${cluster.prefix}.101`;

  const putKey = (key: string, value: string) => cluster.api("server-1").put(`kv/config/${key}`, value);

  async function assertProperty(name: string, expected: string): Promise<void> {
    const { body } = await httpGet(address, `/actuator/env/${name}`);
    equal((JSON.parse(body) as { property?: { value: string } }).property?.value, expected);
  }

  before(async function () {
    const { command, env } = describeSpringGateway(await buildExampleOrSkip(this, "spring-gateway"), address);
    await putKey("application/shared", "old");
    await putKey("gateway/own", "old");

    const placement = { node: cluster.node("agent-1").address, pod: address, token: cluster.managementToken };
    pod = new Pod(command, {
      ...resolvePodEnv(placement, buildAppEnv("gateway", "heartbeat")),
      ...env,
      SPRING_CLOUD_CONSUL_CONFIG_ENABLED: "true",
      SPRING_CONFIG_IMPORT: "consul:",
      MANAGEMENT_ENDPOINTS_WEB_EXPOSURE_INCLUDE: "health,env",
      MANAGEMENT_ENDPOINT_ENV_SHOWVALUES: "always",
    });
    await cluster.waitFor(
      "it has not started",
      () => Promise.resolve().then(() => match(pod?.logs ?? "", /Started App/)),
      300,
    );
  });

  it("gets a change of the shared folder and of its own, and no watch times out", async () => {
    // The first round of watches may return at once, so one change is not enough.
    for (const value of ["new", "newer"]) {
      await putKey("application/shared", value);
      await cluster.waitFor("the shared key is outdated", () => assertProperty("shared", value), 90);
    }

    await putKey("gateway/own", "new");
    await cluster.waitFor("its own key is outdated", () => assertProperty("own", "new"), 90);
    doesNotMatch(pod?.logs ?? "", /ReadTimeoutException/);
  });
});
