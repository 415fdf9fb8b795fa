import { deepEqual } from "assert/strict";
import { spawnSync } from "child_process";
import { readApiScript } from "../../../../../lib/consul/scripts";
import { withFakeCommands } from "../../../../support/fake-commands";

// outdated-nodes.sh against a fake curl. For real servers, see test/local/operations-gossip and catalog-sync.

const fingerprint = "11111111.22222222.33333333";
const node = (Node: string, Meta: object) => ({ ID: "0", Node, TaggedAddresses: { lan: "10.0.0.1" }, Meta });

const respond = (rows: readonly object[]) => `${JSON.stringify(rows)} 200`;
const serfChecks = (names: readonly string[]) => respond(names.map((Node) => ({ Node, CheckID: "serfHealth" })));

const curl = '#!/bin/sh\ncase "$*" in *serfHealth*) cat "$FAKE_DIR/checks" ;; *) cat "$FAKE_DIR/nodes" ;; esac\n';

/** Returns the script's exit code and output for these responses. */
function runScript(nodes: string, checks: string, ...args: string[]) {
  return withFakeCommands({ curl }, ({ environment, file }) => {
    file("nodes", nodes);
    file("checks", checks);
    const script = file("outdated-nodes.sh", readApiScript("scripts/outdated-nodes.sh"));
    const { status, stdout } = spawnSync("sh", [script, fingerprint, ...args], { encoding: "utf8", env: environment });
    return [status, stdout];
  });
}

describe("outdated-nodes.sh", () => {
  it("lists the gossip members with a different or missing fingerprint, and no other node", () => {
    const nodes = respond([
      node("consul-1", {}),
      node("up-to-date", { trust: fingerprint }),
      node("Outdated", { trust: "11111111.22222222.44444444", zone: "h" }),
      node("printer", { "external-node": "true" }),
      node("k8s-sync", { "external-source": "kubernetes" }),
      node("registered-by-hand", {}),
    ]);
    deepEqual(runScript(nodes, serfChecks(["consul-1", "up-to-date", "outdated"])), [0, "consul-1\nOutdated\n"]);
  });

  it("lists 25 of 1,000 members, or all on request", () => {
    const names = Array.from({ length: 1000 }, (_, i) => `node-${i}`);
    const responses = [respond(names.map((name) => node(name, {}))), serfChecks(names)] as const;

    deepEqual(runScript(...responses), [0, `${names.slice(0, 25).join("\n")}\n`]);
    deepEqual(runScript(...responses, "all"), [0, `${names.join("\n")}\n`]);
  });

  it("lists nothing for an empty catalog, and fails if either query fails", () => {
    deepEqual(runScript(respond([]), serfChecks([])), [0, ""]);
    deepEqual(runScript("No cluster leader 500", serfChecks(["a"])), [1, ""]);
    deepEqual(runScript(respond([node("a", {})]), "No cluster leader 500"), [1, ""]);
  });
});
