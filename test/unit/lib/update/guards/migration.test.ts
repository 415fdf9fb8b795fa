import { deepEqual, equal, match, ok } from "assert/strict";
import { checkMigrationStep } from "../../../../../lib/update/guards/migration";
import { getRolloutTarget } from "../../../../../lib/consul/versions/upgrade";
import { createLineLog } from "../../../../../lib/update/log";
import { parseSettings, Settings } from "../../../../../settings";

// test/local/migration-audit.test.ts and migration-tls.test.ts run the scripts against Consul.

const nodes = [1, 2, 3].map((n) => ({ name: `server-${n}`, address: `127.188.0.${n}` }));
const ownServer = "member\tserver-1\t127.188.0.1\t1\tconsul\tother";
const newAgent = "member\tnode-1\t10.1.0.1\t1\tnode\tstack";
const legacyAgent = "member\tvm-1\t10.2.0.1\t1\tnode\tother";

function createSettings(input: object, networks: string[] = []): Settings {
  const settings = parseSettings({ environment: "local", servers: { platform: "local", nodes }, ...input });
  return { ...settings, servers: { ...settings.servers, allowedCidrs: { nodes: networks } } } as unknown as Settings;
}

const offer = createSettings({ migration: {} });
const use = createSettings({ migration: { tls: "use" } });
const done = createSettings({});

/**
 * @param inventories the output of legacy-nodes.sh for each poll. The last one repeats.
 * @returns the error message, or "" if the step is allowed
 */
async function check(from: Settings, to: Settings, inventories: (string[] | Error)[], audit = ""): Promise<string> {
  const run = ([call]: readonly { script: string }[]) => {
    if (call?.script === "remote/consul/without-token.sh") return Promise.resolve(audit);

    const rows = (inventories.length > 1 ? inventories.shift() : inventories[0]) ?? new Error("unexpected query");
    return rows instanceof Error ? Promise.reject(rows) : Promise.resolve([ownServer, ...rows].join("\n"));
  };

  const args = { settings: to, serverNames: ["server-1"], pollIntervalMs: 0, log: createLineLog(() => undefined), run };
  return checkMigrationStep(args, getRolloutTarget(from)).then(() => "", String);
}

describe("the migration guard", () => {
  it("queries nothing for an update that is no step, or a rollback", async () => {
    const inventories = [[legacyAgent], [legacyAgent]];
    const updates = [
      [done, done],
      [offer, offer],
      [use, offer],
      [done, use],
    ] as const;

    for (const [from, to] of updates) equal(await check(from, to, inventories), "");
    equal(inventories.length, 2);
  });

  it("names running and failed legacy nodes, but not one that returned under another name", async () => {
    const rows = [
      newAgent,
      legacyAgent,
      "member\tvm-2\t10.2.0.2\t4\tnode\tother",
      "member\told\t10.1.0.1\t4\tnode\tnone",
    ];

    for (const [from, to] of [
      [offer, use],
      [use, done],
    ] as const) {
      match(await check(from, to, [rows]), /legacy nodes: vm-1 \(10\.2\.0\.1\), vm-2 \(10\.2\.0\.2, failed\)\. /);
    }
  });

  it("waits for an election, for a replaced agent to sync, and for a node that left to be removed", async () => {
    const left = Array.from({ length: 20 }, () => ["member\tvm-1\t10.2.0.1\t3\tnode\tother"]);
    const inventories = [new Error("No cluster leader"), [legacyAgent], ...left, [newAgent], [legacyAgent]];

    equal(await check(offer, use, inventories), "");
    deepEqual(inventories, [[legacyAgent]]);
  });

  it("rejects a step while a dead node's instances would be served", async () => {
    match(await check(offer, use, [["orphan\tvm-1\t10.2.0.1"]]), /no serfHealth check.*: vm-1 \(10\.2\.0\.1\)/);
  });

  it("keeps the legacy servers in the settings until they have left", async () => {
    const join = createSettings({ migration: { servers: ["10.2.0.9"] } });

    match(
      await check(join, offer, [["member\told-1\t10.2.0.9\t1\tconsul\tother", legacyAgent]]),
      /not left: old-1 \S+\. /,
    );
    match(await check(join, offer, [new Error("ACL not found 403")]), /until a new server has been the leader/);
    equal(await check(join, offer, [[legacyAgent]]), "");
  });

  it("lets a gossip key be added, but not used or removed, while a legacy node remains", async () => {
    const withGossip = (gossip: object) => createSettings({ migration: {}, gossip });
    const added = withGossip({ alsoAccepted: [2] });

    equal(await check(offer, added, [[legacyAgent]]), "");
    match(
      await check(added, withGossip({ generation: 2, alsoAccepted: [1] }), [[legacyAgent]]),
      /gossip key would cut.*vm-1/,
    );
  });

  it("rejects the removal of a network only if a node would be outside the security group", async () => {
    const withNetworks = (...networks: string[]) => createSettings({ migration: {} }, networks);
    const both = withNetworks("10.1.0.0/24", "10.2.0.0/24");
    const rows = [newAgent, legacyAgent];

    match(
      await check(both, withNetworks("10.1.0.0/24"), [rows]),
      /security group would cut off these nodes: vm-1 \S+\. /,
    );
    equal(await check(both, withNetworks("10.0.0.0/8"), [rows]), "");
    equal(await check(withNetworks("10.1.0.0/24"), both, [new Error("ACL not found 403")]), "");
  });

  it("records any number of networks in a valid tag value", () => {
    const networks = Array.from({ length: 200 }, (_, i) => `10.${i}.0.0/16`);
    ok((getRolloutTarget(createSettings({ migration: {} }, networks))["consul-migration"] ?? "").length <= 128);
  });

  it("ends a migration only if no service can lose its access, or if the operator accepts that", async () => {
    const forced = createSettings({ gate: { ignoreMissingTokens: true } });
    const audits = {
      "anonymous-writes true\nwithout-token billing": /without an ACL token: billing\.[^]*ignoreMissingTokens/,
      "anonymous-writes true\nwildcard-token billing": /cannot tell whether these services use an ACL token: billing/,
      "token-audit-failed no response": /cannot tell which services have no ACL token: no response/,
    };

    for (const [audit, message] of Object.entries(audits)) {
      match(await check(use, done, [[newAgent]], audit), message);
      equal(await check(use, forced, [[newAgent]], audit), "");
    }
    equal(await check(use, done, [[newAgent]], "without-token registered-by-an-operator"), "");
  });
});
