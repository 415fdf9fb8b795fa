import { deepEqual, equal, match, ok } from "assert/strict";
import { checkQuorum } from "../../../../lib/consul/quorum";
import { parseSettings, Settings } from "../../../../settings";
import { collectWarnings } from "../../../../settings/warnings";
import { wellServers } from "../../../support/quorum-samples";

const nodes = (role: string, first: number) =>
  [1, 2, 3].map((n) => ({ name: `${role}-${n}`, address: `127.70.0.${first + n}` }));
const settings = (migration: object, more: object = {}) =>
  parseSettings({
    environment: "local",
    servers: { platform: "local", nodes: nodes("server", 10) },
    agents: { platform: "local", nodes: nodes("agent", 20) },
    migration,
    ...more,
  });
/** What the program adds to a block's configuration. */
const added = (block: Settings["servers"] | Settings["agents"]) =>
  block && "extraConfig" in block ? block.extraConfig : {};
const gossip = { existingKey: `${"A".repeat(43)}=` };
const old = ["127.70.0.1"];

describe("settings of a cluster that is moved here", () => {
  it("leave ACLs off as long as the old cluster has none, then allow everything", () => {
    const off = settings({ servers: old, acl: "none" });
    for (const block of [off.servers, off.agents]) deepEqual(added(block).acl, { enabled: false });
    const on = settings({ acl: "none", tls: "use" });
    for (const block of [on.servers, on.agents]) deepEqual(added(block).acl, { default_policy: "allow" });
  });

  it("keep what the old cluster's ACLs say", () => {
    equal(added(settings({ servers: old }).servers).acl, undefined);
    deepEqual(added(settings({ servers: old, acl: "allow" }).agents).acl, { default_policy: "allow" });
  });

  it("encrypt gossip at once where there is a key, else once every node has one", () => {
    const outgoing = (migration: object, more?: object) =>
      added(settings(migration, more).servers).encrypt_verify_outgoing;
    equal(outgoing({ servers: old }, { gossip }), undefined);
    equal(outgoing({ servers: old }), false);
    equal(outgoing({ tls: "use" }), true);
  });

  it("warn of new servers that refuse what old ones may allow", () => {
    match(collectWarnings(settings({ servers: old })).join(), /consul:migration\.acl deny: .* set none or allow/);
    deepEqual(collectWarnings(settings({ servers: old, acl: "none" })), []);
    deepEqual(collectWarnings(settings({})), []);
  });
});

describe("the gate while an old server leads that does not know this program's token", () => {
  const refusing = wellServers((look) => {
    Object.assign(look, { health: null, raft: null, members: [], self: {} });
  });

  it("lets `up` end, and no server go down", () => {
    const well = checkQuorum(refusing, { migrating: true });
    // Whoever runs what it is to run is left alone.
    deepEqual(well.ok && [...well.configDigests.keys()], ["consul-1", "consul-2", "consul-3"]);
    const verdict = checkQuorum(refusing, { migrating: true, candidate: "consul-1" });
    ok(!verdict.ok && verdict.final);
    match(verdict.reasons[0]?.message ?? "", /leads and refuses this program's token/);
  });

  it("relies on such servers only while a cluster is moved", () => ok(!checkQuorum(refusing).ok));
});
