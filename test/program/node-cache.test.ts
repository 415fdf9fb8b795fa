import assert from "assert/strict";
import { runFixture } from "../../cli/offline/fixtures";
import { ProgramRun } from "../../cli/offline/run-program";
import { editConfigBlock } from "../support/program/edit";
import { findResource, getResource } from "../support/program/resources";

function runWith(agents: object): Promise<ProgramRun> {
  return runFixture("prod-agents", (config) => {
    config["consul:apps"] = JSON.stringify([{ name: "orders", namespace: "shop" }]);
    config["consul:springDiscovery"] = "none";
    editConfigBlock(config, "agents", (block) => Object.assign(block, agents));
  });
}

/** The addresses in both outputs and in the ConfigMap. */
function listAppAddresses(run: ProgramRun): string[] {
  const published = [run.outputs.appEnvironment, run.outputs.apps, getResource(run, "consul-access-shop").inputs];
  return JSON.stringify(published).match(/(?<=http:\/\/)[^"]+/g) ?? [];
}

describe("consul:agents.cache", () => {
  const agentAddresses = ["$(HOST_IP):8500", "$(HOST_IP):8500", "consul-agent.consul.svc:8500"];

  it("moves applications to the cache without restarting the agents", async () => {
    const off = await runWith({ cache: { enabled: false } });
    const on = await runWith({ cache: { enabled: true } });

    assert.equal(findResource(off, "consul-cache"), undefined);
    assert.deepEqual(listAppAddresses(off), agentAddresses);
    assert.deepEqual(listAppAddresses(on), ["$(HOST_IP):8510", "$(HOST_IP):8510", "consul-cache.consul.svc:8510"]);

    const readAgents = ({ resources }: ProgramRun) =>
      resources.find(({ name, type }) => name === "consul-agent" && type.endsWith(":DaemonSet"))?.inputs.spec;
    assert.ok(readAgents(on));
    assert.deepEqual(readAgents(on), readAgents(off));
  });

  it("keeps running while applications move back to the agents", async () => {
    const run = await runWith({ cache: { enabled: true, advertise: false } });

    assert.ok(findResource(run, "consul-cache"));
    assert.deepEqual(listAppAddresses(run), agentAddresses);
  });

  it("requests as much CPU as the agent, or as much as a lower limit allows", async () => {
    const readRequest = async (name: string, cache: object): Promise<string | undefined> => {
      const { resources } = await runWith({ cache: { enabled: true, ...cache } });
      const daemonSet = resources.find((resource) => resource.name === name && resource.type.endsWith(":DaemonSet"));
      return /"requests":\{"cpu":"(\w+)"/.exec(JSON.stringify(daemonSet?.inputs.spec))?.[1];
    };

    assert.deepEqual([await readRequest("consul-agent", {}), await readRequest("consul-cache", {})], ["400m", "400m"]);
    assert.equal(await readRequest("consul-cache", { resources: { limits: { cpu: "50m" } } }), "50m");

    const tooHigh = { requests: { cpu: "200m" }, limits: { cpu: "150m" } };
    await assert.rejects(readRequest("consul-cache", { resources: tooHigh }), /must be at least requests\.cpu/);
  });

  it("takes a final * of a KV prefix as kv.read does, and rejects any other wildcard", async () => {
    const runWithPrefix = (prefix: string) => runWith({ cache: { enabled: true, keyPrefixes: [prefix] } });

    const { resources } = await runWithPrefix("settings/*");
    const [prefixes] =
      /(?<=\$key_prefixes \\")[^\\]*/.exec(JSON.stringify(resources.map(({ inputs }) => inputs))) ?? [];
    assert.equal(prefixes, "settings%2F");

    await assert.rejects(runWithPrefix("*"), /keyPrefixes\[0\].*must be a literal prefix/);
  });

  it("rejects values that nginx cannot use, and an address filter that the cache would defeat", async () => {
    await assert.rejects(runWith({ cache: { maxAge: "500ms" } }), /maxAge.*from 1s/);
    await assert.rejects(runWith({ cache: { keyPrefixes: ["/config"] } }), /leading slash/);
    await assert.rejects(runWith({ cache: { keyPrefixes: ["配".repeat(400)] } }), /at most 1000 bytes/);

    const extraConfig = { http_config: { allow_write_http_from: ["127.0.0.0/8"] } };
    await assert.rejects(runWith({ cache: { enabled: true }, extraConfig }), /conflicts with extraConfig/);
  });
});
