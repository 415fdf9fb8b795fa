import { deepEqual, equal, ok } from "assert/strict";
import { setTimeout as sleep } from "timers/promises";
import { supportsLeadershipTransfer } from "../../../lib/consul/releases";
import { testedVersion } from "../consul-binary";
import { MoveOptions, MovingIn } from "./migration";

const acl = "none";

/** docs/migration.md, step by step, for a cluster without ACLs, TLS and gossip key. */
export function movesOpenCluster(title: string, options: Omit<MoveOptions, "migration">): void {
  describe(title, () => steps(new MovingIn({ ...options, migration: { acl } })));
}

function steps(move: MovingIn): void {
  const addresses = () => move.old.clients.map(({ address }) => address);
  /** Nobody was refused anything, and no name was without an answer. */
  const nobodyIsCutOff = () => {
    deepEqual(move.met("refused"), []);
    deepEqual(move.met("missed"), []);
  };

  before(async function () {
    this.timeout(1_800_000);
    await move.begin();
    move.startClients();
    await sleep(3000);
    move.runs("billing", addresses());
    // It has a token that nobody knows: without ACLs Consul does not look.
    move.runs("orders", addresses(), "5eed0000-0000-4000-8000-00000000000f");
    await sleep(5000);
  });
  after(() => move.end());

  it("1. our servers wait for the old ones, however long these are out of reach, and elect nobody", async () => {
    await move.waits();
  });

  it("2. our servers join without a gossip key in the old cluster, and `up` ends well", async () => {
    await move.join();
    await move.forgetsTheDead();
    nobodyIsCutOff();
  });

  it("3. the old servers leave", async () => {
    await move.leave();
    await move.up({ "consul:migration": { acl } });
    equal(await move.api.get("kv/user/config/connections?raw"), "5");
    nobodyIsCutOff();
  });

  it("4. the agents are replaced", async () => {
    for (const i of [0, 1]) await move.replace(i);
    await move.forgetsTheDead();
    nobodyIsCutOff();
  });

  it("5. TLS, gossip key and ACLs come into use, and requests without a token may do what they could", async () => {
    await move.up({ "consul:migration": { acl, tls: "use" } });
    const refused = move.met("refused").filter((line) => !line.includes("orders"));
    // Consul before 1.15 answers these alone with 403 until a server with ACLs has led.
    if (supportsLeadershipTransfer(testedVersion)) deepEqual(refused, []);
    else {
      deepEqual(
        refused.filter((line) => !line.includes("stale")),
        [],
      );
    }
    deepEqual(move.met("missed"), []);
    await move.forgetsTheDead();
    deepEqual(
      move.met("refused").filter((line) => !line.includes("orders")),
      [],
    );
  });

  it("6. without a token nothing is left but discovery, and no acknowledged write is lost", async () => {
    await move.keptAll();
    move.cutOff = true;
    await move.up({ "consul:migration": undefined });
    await move.cluster.waitFor("a write without a token is still taken", () => {
      ok(move.met("refused").some((line) => line.includes("write")));
      return Promise.resolve();
    });
    await move.cluster.waitFor("an instance that nobody can renew is still found", async () => {
      deepEqual(await move.api.get("health/service/billing?passing"), []);
    });
  });
}
