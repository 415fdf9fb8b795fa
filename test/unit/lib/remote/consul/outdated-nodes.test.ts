import { deepEqual } from "assert/strict";
import { spawnSync } from "child_process";
import { readApiScript } from "../../../../../lib/consul/scripts";
import { withFakeCommands } from "../../../../support/fakes/commands";

// outdated-nodes.sh against a fake curl. For real servers, see test/local/operations-gossip and catalog-sync.

const fingerprint = "11111111.22222222.33333333";
const node = (Node: string, Meta: object) => ({ ID: "0", Node, TaggedAddresses: { lan: "10.0.0.1" }, Meta });

const respond = (rows: readonly object[]) => `${JSON.stringify(rows)} 200`;
const serfChecks = (names: readonly string[], failed: readonly string[] = []) =>
  respond(
    names.map((Node) => ({ Node, CheckID: "serfHealth", Status: failed.includes(Node) ? "critical" : "passing" })),
  );

/** Gives the next line of `nodes` to each request, and then repeats the last. */
const curl = `#!/bin/sh
cd "$FAKE_DIR"
case "$*" in *serfHealth*) exec cat checks ;; *service/consul*) exec echo '[{"Node":"consul-1"}] 200' ;; esac
head -n 1 nodes
[ "$(wc -l <nodes)" -eq 0 ] || { tail -n +2 nodes >rest && mv rest nodes; }
`;

/** A sleep returns at once, ten seconds later. */
const clock = {
  sleep: '#!/bin/sh\necho >>"$FAKE_DIR/seconds"\n',
  date: '#!/bin/sh\ncat "$FAKE_DIR/seconds" 2>/dev/null | awk "END { print NR * 10 }"\n',
};

/** Returns the script's exit code and output for these responses. */
function runScript(nodes: string, checks: string, ...args: string[]) {
  return withFakeCommands({ curl, ...clock }, ({ environment, file }) => {
    file("nodes", nodes);
    file("checks", checks);
    const script = file("outdated-nodes.sh", readApiScript("remote/consul/outdated-nodes.sh"));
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

  it("leaves out the failed agent of a pod, but neither a live one nor that of a VM", () => {
    const pod = { trust: "old", "agent-revision": "1" };
    const nodes = respond([node("failed-pod", pod), node("live-pod", pod), node("failed-vm", { trust: "old" })]);
    const checks = serfChecks(["failed-pod", "live-pod", "failed-vm"], ["failed-pod", "failed-vm"]);

    deepEqual(runScript(nodes, checks), [0, "live-pod\nfailed-vm\n"]);
  });

  it("waits for the first sync of a member, and lists one that is outdated then or never syncs", () => {
    const names = ["current", "outdated", "denied"];
    const unsynced = names.map((Node) => ({ Node, TaggedAddresses: null, Meta: null }));
    const synced = [node("current", { trust: fingerprint }), node("outdated", { trust: "old" }), ...unsynced.slice(2)];

    deepEqual(runScript(`${respond(unsynced)}\n${respond(synced)}`, serfChecks(names)), [0, "outdated\ndenied\n"]);
  });

  it("does not wait for a server, which never gets a fingerprint", () => {
    const nodes = respond([{ Node: "consul-1", TaggedAddresses: null }]);
    deepEqual(runScript(`${nodes}\nnot requested 500`, serfChecks(["consul-1"])), [0, "consul-1\n"]);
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
