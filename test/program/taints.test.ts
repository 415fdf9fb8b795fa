import { deepEqual, ok } from "assert/strict";
import { runFixture } from "../../cli/offline/fixtures";
import { isTolerated } from "../../lib/kubernetes/node";
import { editConfigBlock } from "../support/program/edit";

interface PodSpec {
  readonly tolerations?: Parameters<typeof isTolerated>[1];
}

const taint = { key: "dedicated", value: "shop", effect: "NoSchedule" } as const;
const tolerations = [{ ...taint, operator: "Equal" }];

function listPodSpecs(value: unknown): PodSpec[] {
  if (value === null || typeof value !== "object") return [];
  return "containers" in value ? [value as PodSpec] : Object.values(value).flatMap(listPodSpecs);
}

function tolerateEverywhere(config: Record<string, string>): void {
  config["consul:apps"] = JSON.stringify([{ name: "orders", namespace: "shop", services: ["orders"] }]);
  config["consul:springDiscovery"] = "heartbeat";

  editConfigBlock(config, "agents", (agents) => {
    Object.assign(agents, { tolerations, cache: { enabled: true }, controller: { enabled: true, tolerations } });
  });
  if (config["consul:servers"]?.includes('"kubernetes"')) {
    editConfigBlock(config, "servers", (servers) => (servers.tolerations = tolerations));
  }
}

describe("a cluster in which every node has a taint", () => {
  for (const [stack, kinds] of [
    ["dev", ["CronJob", "DaemonSet", "Deployment", "StatefulSet"]],
    ["prod-agents", ["DaemonSet", "Deployment"]],
  ] as const) {
    it(`can run every pod of ${stack} if each tolerations setting names the taint`, async () => {
      const { resources } = await runFixture(stack, tolerateEverywhere);

      const pods = resources.flatMap(({ type, name, inputs }) =>
        listPodSpecs(inputs).map((spec) => ({ type, name, spec })),
      );
      const pending = pods.filter(({ spec }) => !isTolerated(taint, spec.tolerations ?? [])).map(({ name }) => name);

      deepEqual(pending, []);
      for (const kind of kinds) {
        ok(
          pods.some(({ type }) => type.endsWith(`:${kind}`)),
          kind,
        );
      }
    });
  }
});
