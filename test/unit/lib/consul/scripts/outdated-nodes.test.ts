import { deepEqual } from "assert/strict";
import { spawnSync } from "child_process";
import { readApiScript } from "../../../../../lib/consul/scripts";
import { withFakeCommands } from "../../../../support/fake-commands";

// outdated-nodes.sh against a fake curl. For real servers, see test/local/operations-gossip and catalog-sync.

const fingerprint = "11111111.22222222.33333333";
const node = (Node: string, Meta: object) => ({ ID: "0", Node, TaggedAddresses: { lan: "10.0.0.1" }, Meta });

/** Returns the script's exit code and output for this catalog response. */
function runScript(response: string) {
  return withFakeCommands({ curl: '#!/bin/sh\ncat "$FAKE_DIR/nodes"\n' }, ({ environment, file }) => {
    file("nodes", response);
    const script = file("outdated-nodes.sh", readApiScript("scripts/outdated-nodes.sh"));
    const { status, stdout } = spawnSync("sh", [script, fingerprint], { encoding: "utf8", env: environment });
    return [status, stdout];
  });
}
const catalog = (...nodes: readonly object[]) => `${JSON.stringify(nodes)} 200`;

describe("outdated-nodes.sh", () => {
  it("lists the nodes with a different or missing fingerprint, except those without an agent", () => {
    const nodes = [
      node("consul-1", {}),
      node("up-to-date", { trust: fingerprint }),
      node("outdated", { trust: "11111111.22222222.44444444", zone: "h" }),
      node("printer", { "external-node": "true" }),
      node("k8s-sync", { "external-source": "kubernetes" }),
    ];
    deepEqual(runScript(catalog(...nodes)), [0, "consul-1\noutdated\n"]);
  });

  it("lists nothing for an empty catalog, and fails if the query fails", () => {
    deepEqual(runScript(catalog()), [0, ""]);
    deepEqual(runScript("No cluster leader 500"), [1, ""]);
  });
});
