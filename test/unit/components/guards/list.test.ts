import { deepEqual, ok, rejects } from "assert/strict";
import { listPreflights } from "../../../../components/guards/list";
import { getRun } from "../../../../components/pulumi/run";
import type { Settings } from "../../../../settings";
import {
  describeResource,
  describeState,
  parseAgentSettings,
  runPreflight,
  useFakeCluster,
} from "../../../support/fakes/preflight";

describe("the list of preflights", () => {
  const cluster = useFakeCluster();
  const withAgents = parseAgentSettings({ apps: [{ name: "orders", namespace: "shop" }] });
  const withServers = (platform: string) => ({ ...withAgents, servers: { platform } }) as Settings;
  const servers = { triggers: { servers: "" }, check: () => undefined };

  const list = (settings: Settings) => listPreflights(settings, cluster.access(settings), servers);
  const listTriggers = (settings: Settings) => list(settings).flatMap(({ triggers }) => Object.keys(triggers));

  it("has each guard of a stack with server pods and an application", () => {
    const triggers = listTriggers(withServers("kubernetes"));
    const expected = [
      "cluster",
      "agents",
      "cache",
      "injection",
      "controller",
      "namespace shop",
      "token orders",
      "servers",
      "token holders",
    ];

    for (const trigger of expected) ok(triggers.includes(trigger), trigger);
  });

  it("has only that of the servers' cluster in a destroy", () => {
    Object.assign(getRun().cli, { operation: "destroy" });

    deepEqual(listTriggers(withServers("kubernetes")), ["cluster"]);
    deepEqual(listTriggers(withAgents), []);
  });

  const disk = describeResource("alicloud:ecs/ecsDisk:EcsDisk", "consul-disk", { protect: true });
  const rejected = [
    ["a renamed ConsulCluster", describeState([], { renamedFrom: "old" }), /old cannot be renamed to consul/],
    ["an incomplete create", describeState([{ ...disk, initErrors: ["timeout"] }]), /failed halfway/],
    ["the removal of a protected resource", describeState([disk]), /would delete protected resources/],
  ] as const;

  for (const [description, state, error] of rejected) {
    it(`rejects ${description}`, async () => {
      cluster.responses["/api/v1/namespaces/shop"] = { metadata: {} };
      await rejects(async () => {
        for (const preflight of list(withServers("ecs"))) await runPreflight(preflight, state);
      }, error);
    });
  }
});
