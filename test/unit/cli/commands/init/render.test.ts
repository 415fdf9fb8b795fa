import { deepEqual } from "assert/strict";
import * as fc from "fast-check";
import { Plan } from "../../../../../cli/commands/init/model";
import { renderStackFile } from "../../../../../cli/commands/init/render";
import { parseGoYaml, YamlMap } from "../../../../../cli/project/go-yaml";

describe("renderStackFile", () => {
  const yamlLookalikes = ["no", "y", "null", "~", "1e3", "0x1f", "1_000", "2026-01-01", "a: b", "a #b", "*a", "<<", ""];
  const text = fc.oneof(fc.constantFrom(...yamlLookalikes), fc.string({ unit: "binary" }), fc.string());

  it("keeps any name as text for Pulumi's YAML parser", async () => {
    const property = fc.property(text, text, text, (clusterName, context, serversStack) => {
      const network = { clusterName, vswitches: [] };
      const plan = { region: "eu-central-1", environment: "dev", network, servers: [], context } as unknown as Plan;
      const file = parseGoYaml(Buffer.from(renderStackFile(plan, "agents", serversStack))) as YamlMap;

      deepEqual(Object.fromEntries(file.get("config") as YamlMap), {
        "alicloud:region": "eu-central-1",
        "consul:environment": "dev",
        "consul:version": "2.1.1",
        "consul:serversStack": serversStack,
        "consul:cluster": new Map([["context", context]]),
        "consul:agents": new Map(["cache", "controller"].map((name) => [name, new Map([["enabled", true]])])),
        "consul:springDiscovery": "heartbeat",
      });
    });
    await fc.assert(property, { seed: 36, numRuns: 300 });
  });
});
