import { deepEqual, equal, ok } from "assert/strict";
import { setTimeout as sleep } from "timers/promises";
import { supportsLeadershipTransfer } from "../../lib/consul/versions/releases";
import { findPreviousConsul } from "../support/harness/previous-consul";
import { testedVersion } from "../support/runner/consul-binary";
import { reservePrefix } from "../support/local/addresses";
import { Migration } from "../support/local/migration";

/** The ConfigMap from the guide that runs servers on physical hosts and agents in a DaemonSet (docs/contributing/test-coverage.md). */
const legacyConfig = {
  datacenter: "dc1",
  client_addr: "0.0.0.0",
  bind_addr: '{{ GetInterfaceIP "eth0" }}',
  data_dir: "/consul/data",
  retry_interval: "20s",
  retry_join: [1, 2, 3, 4, 5].map((n) => `10.111.67.${n}`),
  enable_local_script_checks: true,
  log_file: "/var/log/",
  log_level: "trace",
  pid_file: "/var/run/consul.pid",
  performance: { raft_multiplier: 1 },
  telemetry: { prometheus_retention_time: "300s", disable_hostname: true },
};

const acl = "none";

/** Follows docs/operations/migration.md for a cluster without ACLs, TLS or gossip encryption. The tests run in order. */
describe("migrating five servers that run an earlier Consul version", function () {
  this.timeout(900_000);
  const migration = new Migration({
    prefix: reservePrefix(),
    servers: [1, 2, 3, 4, 5].map((n) => `em-${n}`),
    clients: [1, 2].map((n) => `node-${n}`),
    server: { ...legacyConfig, server: true, bootstrap_expect: 5 },
    client: legacyConfig,
    settings: { "consul:datacenter": "dc1" },
    consul: async () => (await findPreviousConsul(testedVersion)).binary,
    migration: { acl },
  });

  const assertNoDisruption = () => {
    deepEqual(migration.takeDeniedRequests(), []);
    deepEqual(migration.takeFailedLookups(), []);
  };
  /** Leaves out `orders`, whose unknown token is rejected as soon as ACLs are enabled. */
  const takeUnexpectedDenials = () => migration.takeDeniedRequests().filter((line) => !line.includes("orders"));

  before(async function () {
    this.timeout(1_800_000);
    await migration.startLegacyServers();
    migration.startLegacyClients();
    await sleep(3000);

    const addresses = migration.legacy.clients.map(({ address }) => address);
    migration.startApplications("billing", addresses);
    // This token does not exist. Consul ignores tokens while ACLs are disabled.
    migration.startApplications("orders", addresses, "5eed0000-0000-4000-8000-00000000000f");
    await sleep(5000);
  });

  after(() => migration.stop());

  it("1. the new servers elect no leader while the legacy servers are unreachable", async () => {
    await migration.assertNewServersDoNotBootstrap();
  });

  it("2. the new servers join a cluster without gossip encryption, and `pulumi up` succeeds", async () => {
    await migration.joinNewServers();

    await migration.assertDeadInstanceExpires();
    assertNoDisruption();
  });

  it("3. the legacy servers leave", async () => {
    await migration.removeLegacyServers();
    await migration.up({ "consul:migration": { acl } });

    equal(await migration.api.get("kv/user/config/connections?raw"), "5");
    assertNoDisruption();
  });

  it("4. the agents are replaced", async () => {
    for (const index of [0, 1]) await migration.replaceAgent(index);

    await migration.assertDeadInstanceExpires();
    assertNoDisruption();
  });

  it("5. TLS, gossip encryption and ACLs are enabled, and anonymous requests keep their permissions", async () => {
    await migration.up({ "consul:migration": { acl, tls: "use" } });

    let denied = takeUnexpectedDenials();
    if (!supportsLeadershipTransfer(testedVersion)) {
      // Before 1.15, Consul responds to stale reads with 403 until a server with ACLs has been the leader.
      denied = denied.filter((line) => !line.includes("stale"));
    }
    deepEqual(denied, []);

    // DNS lookups are stale reads too.
    const failedLookups = migration.takeFailedLookups();
    if (supportsLeadershipTransfer(testedVersion)) deepEqual(failedLookups, []);

    await migration.assertDeadInstanceExpires();
    deepEqual(takeUnexpectedDenials(), []);
  });

  it("6. anonymous requests are limited to discovery, and no acknowledged write is lost", async () => {
    await migration.assertNoWritesLost();

    await migration.assertRejected({ "consul:migration": undefined }, /without an ACL token: billing, /);

    migration.applicationsLockedOut = true;
    await migration.up({ "consul:migration": undefined, "consul:gate": { ignoreMissingTokens: true } });

    await migration.cluster.waitFor("anonymous writes are still accepted", () => {
      ok(migration.takeDeniedRequests().some((line) => line.includes("write")));
      return Promise.resolve();
    });
    await migration.cluster.waitFor("an instance that cannot renew its check is still served", async () => {
      deepEqual(await migration.api.get("health/service/billing?passing"), []);
    });
  });

  it("rolls back steps 6 and 4, after which requests need no token again", async () => {
    await migration.up({ "consul:migration": { acl, tls: "use" } });
    await migration.up({ "consul:migration": { acl } });

    await migration.assertWritable();
  });
});
