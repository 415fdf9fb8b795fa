import assert from "assert/strict";
import { runFixture } from "../../cli/offline/fixtures";
import { ProgramRun } from "../../cli/offline/run-program";
import { AppAccess, EnvVar } from "../../stacks/outputs";
import { findResource, getResource } from "../support/program/resources";

const heartbeat = "SPRING_CLOUD_CONSUL_DISCOVERY_HEARTBEAT_ENABLED";
const hook = "CONSUL_POD_HOOK";
const instanceId = "SPRING_CLOUD_CONSUL_DISCOVERY_INSTANCEID";

function runWith(springDiscovery: string, apps: readonly object[]): Promise<ProgramRun> {
  return runFixture("prod-agents", (config) => {
    config["consul:apps"] = JSON.stringify(apps);
    config["consul:springDiscovery"] = springDiscovery;
  });
}

function findValue(environment: readonly EnvVar[] | undefined, name: string): string | undefined {
  const variable = environment?.find((candidate) => candidate.name === name);
  return variable && "value" in variable ? variable.value : undefined;
}

describe("consul:springDiscovery", () => {
  let run: ProgramRun;
  const getApp = (name: string) => (run.outputs.apps?.value as Record<string, AppAccess>)[name];
  const getData = (name: string) => getResource(run, name).inputs.data as Record<string, string>;

  before(async () => {
    run = await runWith("heartbeat", [
      { name: "orders", namespace: "shop" },
      { name: "billing", namespace: "pay" },
      { name: "ledger", namespace: "pay", springDiscovery: "http-check" },
      { name: "custom", namespace: "other", springDiscovery: "none" },
      { name: "vm" },
    ]);
  });

  it("applies to appEnvironment, and to each application without an exception", () => {
    const environments = ["orders", "ledger", "custom"].map((name) => getApp(name)?.environment);

    assert.equal(findValue(run.outputs.appEnvironment?.value as EnvVar[], heartbeat), "true");
    assert.deepEqual(
      environments.map((environment) => findValue(environment, heartbeat)),
      ["true", "false", undefined],
    );
    assert.ok(getApp("orders")?.hooks);
    assert.equal(getApp("custom")?.hooks, undefined);
  });

  it("offers an init container beside the hooks, which keep their fields", () => {
    const { hooks, initContainer } = getApp("orders") ?? {};

    assert.deepEqual(Object.keys(hooks ?? {}).sort(), ["lifecycle", "livenessProbe", "startupProbe"]);
    assert.deepEqual(
      initContainer?.env.map(({ name }) => name),
      ["HOST_IP", "CONFIG_SERVICE_HOST", "CONFIG_SERVICE_PORT", "CONSUL_POD_HOOK"],
    );
    assert.equal(getApp("custom")?.initContainer, undefined);
    assert.equal(getApp("vm")?.initContainer, undefined);
  });

  it("refers to the hooks' script in the application's ConfigMap, which keeps its output below 4 KB", () => {
    for (const name of ["orders", "ledger"]) {
      const configMapKeyRef = { name: `${name}-consul-access`, key: hook, optional: true };
      const { environment = [], initContainer } = getApp(name) ?? {};
      const hooks = [...environment, ...(initContainer?.env ?? [])].filter((variable) => variable.name === hook);

      assert.deepEqual(hooks, Array(2).fill({ name: hook, valueFrom: { configMapKeyRef } }));
      assert.match(getData(`consul-app-access-${name}`)[hook] ?? "", /enable_maintenance/);
      assert.ok(JSON.stringify(getApp(name)).length < 4000, name);
    }
  });

  it("keeps the script in an environment that has no ConfigMap", async () => {
    const withoutAgents = await runFixture("dev", (config) => {
      config["consul:apps"] = JSON.stringify([{ name: "orders", namespace: "shop" }]);
      config["consul:springDiscovery"] = "heartbeat";
      delete config["consul:agents"];
      delete config["consul:dns"];
    });
    const { orders } = withoutAgents.outputs.apps?.value as Record<string, AppAccess>;

    assert.match(findValue(orders?.environment, hook) ?? "", /enable_maintenance/);
    assert.match(findValue(run.outputs.appEnvironment?.value as EnvVar[], hook) ?? "", /enable_maintenance/);
  });

  it("sets the token for spring.config.import only if that cannot hide a newer application's own", () => {
    const name = "SPRING_CLOUD_CONSUL_CONFIG_ACLTOKEN";

    assert.ok(findValue(getApp("orders")?.environment, name));
    assert.ok(getData("consul-app-access-ledger")[name]);
    assert.equal(getData("consul-app-access-orders")[name], undefined);
    assert.equal(findValue(run.outputs.appEnvironment?.value as EnvVar[], name), undefined);
  });

  it("points Spring's own properties at the agent", () => {
    const { SPRING_CLOUD_CONSUL_HOST, SPRING_CLOUD_CONSUL_PORT } = getData("consul-app-access-orders");

    assert.deepEqual(
      [SPRING_CLOUD_CONSUL_HOST, SPRING_CLOUD_CONSUL_PORT],
      ["${CONFIG_SERVICE_HOST}", "${CONFIG_SERVICE_PORT}"],
    );
  });

  it("shares only the variables on which a namespace's applications agree", () => {
    assert.equal(getData("consul-access-shop")[heartbeat], "true");
    assert.equal(getData("consul-access-pay")[heartbeat], undefined);
    assert.ok(getData("consul-access-pay")[instanceId]);
    assert.equal(getData("consul-access-other")[instanceId], undefined);
  });

  it("gives each application a ConfigMap of its own", () => {
    const values = ["billing", "ledger", "custom"].map((name) => getData(`consul-app-access-${name}`)[heartbeat]);

    assert.deepEqual(values, ["true", "false", undefined]);
  });

  it("gives an application on a VM no value that a shell would expand", () => {
    assert.equal(findValue(getApp("vm")?.environment, heartbeat), "true");
    assert.doesNotMatch(JSON.stringify(getApp("vm")), /\$/);
  });

  it("adds nothing if it is none", async () => {
    const none = await runWith("none", [{ name: "orders", namespace: "shop" }]);
    const published = [none.outputs.apps, none.outputs.appEnvironment, getResource(none, "consul-access-shop").inputs];

    assert.doesNotMatch(JSON.stringify(published), /DISCOVERY|HOOK/);
  });

  it("leaves an application its ConfigMap if it is none", async () => {
    const none = await runWith("none", [{ name: "orders", namespace: "shop" }, { name: "vm" }]);
    const { inputs } = getResource(none, "consul-app-access-orders");

    assert.match(JSON.stringify(inputs), /CONSUL_HTTP_ADDR/);
    assert.equal(findResource(none, "consul-app-access-vm"), undefined);
  });

  it("rejects an unknown value", async () => {
    await assert.rejects(runWith("ttl", []), /springDiscovery.*heartbeat, http-check, none/);
  });
});
