import { deepEqual } from "assert/strict";
import { parseSettings } from "../../../../settings";
import { addMissingSettings } from "../../../../settings/loading/required";

function readCpuRequests(environment: string, agent?: object, cache?: object): object {
  const input = {
    environment,
    serversStack: "organization/consul/servers",
    agents: { resources: agent, cache: { resources: cache } },
  };
  const { agents } = parseSettings(addMissingSettings({ ...input, cluster: { ackClusterId: "c1" } }));

  if (agents?.platform !== "kubernetes") throw new Error("the agents are not on Kubernetes");
  return { agent: agents.resources.requests.cpu, cache: agents.cache.resources.requests.cpu };
}

describe("the CPU requests of the agent and the cache", () => {
  it("are higher in prod", () => {
    deepEqual(readCpuRequests("prod"), { agent: "400m", cache: "400m" });
    for (const environment of ["staging", "dev"]) {
      deepEqual(readCpuRequests(environment), { agent: "100m", cache: "100m" });
    }
  });

  it("stay as they are set in prod, each by itself", () => {
    const [cpu, memory] = [{ requests: { cpu: "100m" } }, { requests: { memory: "256Mi" } }];

    deepEqual(readCpuRequests("prod", cpu, memory), { agent: "100m", cache: "400m" });
    deepEqual(readCpuRequests("prod", memory, cpu), { agent: "400m", cache: "100m" });
  });

  it("do not exceed a limit in prod", () => {
    deepEqual(readCpuRequests("prod", { limits: { cpu: "150m" } }, { limits: { cpu: 1 } }), {
      agent: "150m",
      cache: "400m",
    });
  });
});
