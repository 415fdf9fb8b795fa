import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { execFile } from "child_process";
import { join } from "path";
import { promisify } from "util";
import { programDir } from "../../cli/project/paths";
import { buildAppRules, buildGrantObjects } from "../../lib/consul/acl/applications";
import { ports } from "../../lib/consul/config/node-config";
import { reservePrefix } from "../support/local/addresses";
import { httpGet, resolvePodEnv } from "../support/local/app-pod";
import { launchPod } from "../support/local/conformance/example";
import { tokens } from "../support/local/conformance/fixture";
import { describeConformance } from "../support/local/conformance/suite";

const example = join(programDir, "examples/stack-typescript");
const configToken = "0de50000-0000-4000-8000-000000000002";

describeConformance(
  {
    title: "stack-typescript",
    prefix: reservePrefix(),
    capabilities: ["heartbeat", "server", "lookup"],
    probes: { liveness: "/health/live", readiness: "/health" },
    prepare: () =>
      Promise.resolve((placement) =>
        launchPod([process.execPath, join(example, "app/server.js")], placement.pod, {
          ...resolvePodEnv(placement),
          DNS_SERVER: `${placement.agent}:${ports.dns}`,
        }),
      ),
  },
  (fixture) => {
    /** Runs the command of the example's Job with the real consul binary. */
    async function runJob(token: string): Promise<void> {
      const env = resolvePodEnv({ node: fixture.cluster.node("agent-1").address, pod: "", token });
      const args = ["kv", "put", "config/orders/data", `@${join(example, "orders.yaml")}`];
      await promisify(execFile)(fixture.cluster.consul, args, { env });
    }

    it("is live but not ready until the Job writes its configuration, which it cannot write itself", async () => {
      const rules = buildAppRules({ services: [], kv: { read: [], write: ["config/orders/"] } });
      const grant = { name: "orders-config", rules, secrets: [configToken] };
      await fixture.cluster.applyAcl(buildGrantObjects({ project: "consul", stack: "job" }, [grant]));
      await fixture.cluster.api("agent-1").delete("kv/config/orders/data");

      const instance = fixture.start();
      const live = await fixture.waitFor("it is not listening", () => httpGet(instance.address, "/health/live"));
      equal(live.status, 200);
      match((await httpGet(instance.address, "/health")).body, /no configuration yet/);

      await rejects(runJob(tokens.orders), /403/);
      await fixture.waitFor("the Job fails", () => runJob(configToken));
      await fixture.waitUntilServing(instance);
      equal(await fixture.fetchGreeting(instance), "hello from the configuration");
    });

    it("calls a service that it finds over HTTP, and resolves one over DNS", async () => {
      const { address } = await fixture.getSharedInstance();
      await fixture.cluster
        .api("agent-2")
        .put("agent/service/register", { Name: "shop", Address: address, Port: 8080 });

      await fixture.waitFor("the service is not found", async () => {
        const called = await httpGet(address, "/call/shop");
        ok(called.status === 200 && called.body.includes('"name":"orders"'), called.body);
        deepEqual(JSON.parse((await httpGet(address, "/resolve/shop")).body), { addresses: [address], ports: [8080] });
      });
    });
  },
);
