import { deepEqual, match } from "assert/strict";
import { createEcsTransport } from "../../../../lib/alicloud/ecs-transport";

describe("the ECS transport of an update", () => {
  it("lists only the instances that are in its state", async () => {
    const names = { "i-other-1": "consul-1", "i-own-1": "consul-1", "i-2": "consul-2" };
    const instances = Object.entries(names).map(([id, name]) => ({ id, name, status: "Running" }));
    const ids = new Set(["i-own-1"]);
    const transport = createEcsTransport({
      cloud: { machines: () => Promise.resolve(instances), run: () => Promise.reject(new Error("unexpected")) },
      servers: ["consul-1", "consul-2"],
      vpcId: "vpc-1",
      tag: { key: "consul-datacenter", value: "dc1" },
      ownIds: Promise.resolve(ids),
    });
    const listIds = async () => (await transport.list()).map(({ id }) => id);

    deepEqual(await listIds(), ["i-own-1", ""]);
    match((await transport.list())[1]?.missingReason ?? "", /i-2 .* is not in this stack's state/);

    ids.add("i-2");
    deepEqual(await listIds(), ["i-own-1", "i-2"]);
  });
});
