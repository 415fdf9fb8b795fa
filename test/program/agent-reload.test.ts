import { deepEqual, notDeepEqual, ok } from "assert/strict";
import { runFixture } from "../../cli/offline/fixtures";
import { addRequiredSettings } from "../support/program/edit";
import { getResource } from "../support/program/resources";

async function renderAgents(changes: Readonly<Record<string, string>> = {}) {
  const run = await runFixture("dev", (config) => addRequiredSettings(Object.assign(config, changes)));
  const daemonSet = run.resources.find(({ type, name }) => type.endsWith(":DaemonSet") && name === "consul-agent");
  ok(daemonSet);
  return { daemonSet: daemonSet.inputs, secret: getResource(run, "consul-agent-secrets") };
}

describe("a change to the agents in Kubernetes", () => {
  let base: Awaited<ReturnType<typeof renderAgents>>;

  before(async () => {
    base = await renderAgents();
  });

  it("updates only their Secret for credentials and reloadable settings, after the servers", async () => {
    const { daemonSet, secret } = await renderAgents({
      "consul:gossip": '{"alsoAccepted":[2]}',
      "consul:certificates": '{"caAlsoTrusted":[2]}',
      "consul:tokens": '{"agentGeneration":2}',
      "consul:logLevel": "warn",
      "consul:agents": '{"cache":{"enabled":true},"extraConfig":{"telemetry":{"prefix_filter":["+consul.rpc"]}}}',
    });

    deepEqual(daemonSet, base.daemonSet);
    notDeepEqual(secret.inputs.data, base.secret.inputs.data);
    ok(secret.options.dependsOn.some((urn) => urn.includes(":StatefulSet::")));
  });

  it("keeps any other change from old pods, even one that only secrets.json holds", async () => {
    const before = await renderAgents({ "consul:version": "1.14.11" });
    const after = await renderAgents({ "consul:version": "1.14.11", "consul:agents": '{"registerMember":true}' });

    notDeepEqual(after.secret.inputs.metadata, before.secret.inputs.metadata);
    notDeepEqual(after.daemonSet, before.daemonSet);
  });
});
