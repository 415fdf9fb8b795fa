import { deepEqual, equal, match } from "assert/strict";
import type { Stack } from "../../../../../cli/deployment/stack";
import { listMaintenanceToDos, MaintenanceMode } from "../../../../../cli/health/cluster/maintenance-mode";

describe("maintenance mode in status", () => {
  const list = (entries: MaintenanceMode) => listMaintenanceToDos(entries, ["consul-1"], { name: "prod" } as Stack);

  it("has a command for a server, a node and an instance, in which names stay text", () => {
    const toDos = list([
      { node: "consul-1", reason: "" },
      { node: "node-1", reason: "" },
      { node: "node-1", instance: { service: "orders", id: "a $(b)" }, reason: "" },
    ]);

    deepEqual(
      toDos.map((toDo) => /--stack prod (.*?)`/.exec(toDo)?.[1]),
      [
        "--server consul-1 -- consul maint -disable",
        "--node node-1 -- consul maint -disable",
        "--node node-1 --as-service orders -- consul maint -disable '-service=a $(b)'",
      ],
    );
  });

  it("has another command for a VM, which exec does not reach", () => {
    const toDos = list([
      { node: "consul-1", reason: "" },
      { node: "vm-1", reason: "" },
      { node: "vm-1", instance: { service: "orders", id: "a $(b)" }, reason: "" },
    ]);

    deepEqual(
      toDos.map((toDo) => /is a VM, run `(.*)` there/.exec(toDo)?.[1]),
      [undefined, "consul maint -disable", "consul maint -disable '-service=a $(b)'"],
    );
  });

  it("lists 25, and counts the rest", () => {
    const toDos = list(Array.from({ length: 30 }, (_, i) => ({ node: `node-${i}`, reason: "" })));

    equal(toDos.length, 26);
    match(toDos.at(-1) ?? "", /^5 more /);
  });

  it("says if it cannot tell", () => {
    deepEqual(list({ problem: "no response" }), ["cannot list what is in maintenance mode: no response"]);
  });
});
