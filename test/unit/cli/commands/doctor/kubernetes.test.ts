import { equal, match } from "assert/strict";
import { once } from "events";
import { createServer } from "http";
import { AddressInfo } from "net";
import { runDoctor } from "../../../../../cli/commands/doctor/doctor";
import type { PlannedStack } from "../../../../../cli/commands/doctor/target";
import { parseSettings } from "../../../../../settings";
import { createHealthyAccount, createStackSettings } from "../../../../support/alicloud/stack";
import { buildAckNode } from "../../../../support/fixtures/nodes";

describe("doctor, for a stack with ECS servers and agents", () => {
  /** What the API server lets the user read, by the path after /api/v1/. */
  let objects: Partial<Record<string, object>>;
  const apiServer = createServer(({ method, url = "" }, response) => {
    const path = url.replace(/^\/api\/v1\/|\?.*/g, "");
    const object = method === "POST" ? { status: { allowed: true } } : objects[path];
    response.writeHead(object ? 200 : 403).end(JSON.stringify(object ?? { message: `cannot list resource "${path}"` }));
  });
  const toList = (...items: object[]) => ({ metadata: {}, items });

  before(() => once(apiServer.listen(0, "127.0.0.1"), "listening"));
  after(() => void apiServer.close());

  async function check(id: string, agents = {}, unusable: PlannedStack["unusable"] = new Map()): Promise<string> {
    const server = `http://127.0.0.1:${(apiServer.address() as AddressInfo).port}`;
    const kubeconfig = JSON.stringify({
      "current-context": "ack",
      contexts: [{ name: "ack", context: { cluster: "ack" } }],
      clusters: [{ name: "ack", cluster: { server, "insecure-skip-tls-verify": true } }],
    });
    const input = { ...createStackSettings(createHealthyAccount()), cluster: { kubeconfig }, agents };
    const settings = parseSettings(input, () => true);

    const target = { settings, unusable, cloud: undefined, findings: [], secrets: [] };
    const { checks } = await runDoctor("trial", target, { skip: ["image-tag"] });
    return checks.flatMap((result) => (result.id === id ? `${result.status}: ${result.message}` : [])).join("\n");
  }

  describe("node-addresses", () => {
    it("fails for a node outside allowedCidrs.nodes, unless that setting is not known", async () => {
      objects = { nodes: toList(buildAckNode("10.16.0.5"), buildAckNode("10.17.0.5")) };

      equal(await check("node-addresses"), "fail: 1 of 2 nodes cannot reach the servers: 10.17.0.5");
      match(await check("node-addresses", {}, new Map([["servers.allowedCidrs", "encrypted"]])), /^unknown/);
    });

    it("ignores nodes that run no agent", async () => {
      const tainted = buildAckNode("10.17.0.6", {}, [{ key: "gpu", value: "a", effect: "NoSchedule" }]);
      objects = { nodes: toList(buildAckNode("10.17.0.5", { type: "virtual-kubelet" }), tainted) };

      match(await check("node-addresses", { tolerations: [{ key: "gpu", value: "b" }] }), /^ok/);
      match(await check("node-addresses", { tolerations: [{ key: "gpu", value: "a" }] }), /^fail: 1 of 1 /);
    });

    it("only warns if it may not list nodes", async () => {
      objects = {};
      match(await check("node-addresses"), /^warn: .* list nodes$/);
    });
  });

  describe("host-ports", () => {
    const agent = {
      metadata: {
        name: "consul-agent-a",
        namespace: "consul",
        labels: { "app.kubernetes.io/component": "agent" },
        ownerReferences: [{ kind: "DaemonSet", name: "consul-agent" }],
      },
      spec: { containers: [{ ports: [{ hostPort: 8500 }] }], volumes: [{ configMap: { name: "config-1" } }] },
      status: {},
    };

    for (const [datacenter, expected] of Object.entries({ trial: /^ok/, prod: /^fail: .* datacenter prod, / })) {
      it(`tells whether the agents of the datacenter ${datacenter} are the stack's own`, async () => {
        const data = { "consul.json": JSON.stringify({ datacenter }) };
        objects = { pods: toList(agent), "namespaces/consul/configmaps/config-1": { data } };

        match(await check("host-ports"), expected);
      });
    }
  });
});
