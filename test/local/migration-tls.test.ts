import { deepEqual, equal, ok, rejects } from "assert/strict";
import { X509Certificate } from "crypto";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { Api } from "../../cli/local-cluster/api";
import { useCleanups } from "../support/runner/cleanup";
import { fetchServerCertificate } from "../support/harness/trust";
import { resolveTestedConsul } from "../support/runner/consul-binary";
import { reservePrefix } from "../support/local/addresses";
import { Migration } from "../support/local/migration";
import {
  buildSecureOptions,
  buildTlsConfig,
  createLegacyTokens,
  legacyTokens,
  runConsul,
} from "../support/local/tls-migration";
import { useTempDir } from "../support/runner/temp-dir";

const prefix = reservePrefix();
const servers = ["old-1", "old-2", "old-3"];
/** The first keeps its node name, the second gets a new one, and the third is never replaced. */
const clients = ["agent-1", "host-2", "vm-3"];
const { management, app } = legacyTokens;

/** Follows docs/operations/migration.md for a cluster from HashiCorp's deployment guide. The tests run in order. */
describe("migrating a cluster with TLS, gossip encryption and ACLs", function () {
  this.timeout(900_000);
  const pki = useTempDir();
  let migration: Migration;
  let legacyTls: { caBundle: string; caKey: string };
  const defer = useCleanups();

  const waitFor = <T>(message: string, attempt: () => Promise<T>) => migration.cluster.waitFor(message, attempt);
  const agentApi = (n: number, token?: string) => new Api(`http://${prefix}.2${n}:8500`, token);
  const ownCa = () => ({ "consul:migration": { tls: "use", legacyTls: { caBundle: legacyTls.caBundle } } });

  function createMigration(consul: string): Migration {
    const caFile = join(pki, "consul-agent-ca.pem");
    runConsul(consul, pki, "tls ca create");
    legacyTls = {
      caBundle: readFileSync(caFile, "utf8"),
      caKey: readFileSync(join(pki, "consul-agent-ca-key.pem"), "utf8"),
    };

    const nodes: Record<string, Record<string, unknown>> = {};
    for (const [i, name] of servers.entries()) {
      runConsul(consul, pki, "tls cert create -server -dc dc1");
      const file = join(pki, `dc1-server-consul-${i}`);
      nodes[name] = buildTlsConfig(caFile, { cert_file: `${file}.pem`, key_file: `${file}-key.pem` });
    }

    const services = ["web", "cron"].map((name) => ({ name, port: 80, token: app }));
    nodes["agent-1"] = { services, enable_script_checks: true };
    writeFileSync(join(pki, "web.json"), JSON.stringify({ service: services[0] }));

    const options = buildSecureOptions(runConsul(consul, pki, "keygen"), servers.length);
    return new Migration({
      ...options,
      prefix,
      servers,
      clients,
      nodes,
      server: { ...options.server, auto_encrypt: { allow_tls: true } },
      client: { ...options.client, ...buildTlsConfig(caFile), auto_encrypt: { tls: true } },
      migration: { legacyTls },
    });
  }

  /** Creates a session that holds the lock `locks/NAME`. */
  async function lock(name: string, session: object): Promise<void> {
    const { api } = migration;
    await waitFor(`cannot lock ${name}`, async () => {
      if ((await listLocks()).includes(name)) return;
      const { ID } = await api.put<{ ID: string }>("session/create", { LockDelay: "1ms", ...session });
      ok(await api.put(`kv/locks/${name}?acquire=${ID}`));
    });
  }

  async function listLocks(): Promise<string[]> {
    const entries = await migration.api.get<{ Key: string; Session?: string }[]>("kv/?recurse");
    return entries.filter(({ Session }) => Session).map(({ Key }) => Key.replace("locks/", ""));
  }

  const assertLocks = (names: string[]) => waitFor("wrong locks", async () => deepEqual(await listLocks(), names));

  async function getIssuer(): Promise<string> {
    const { raw } = await fetchServerCertificate(migration.cluster, "server-1");
    return /CN=Consul (Agent CA|CA 1)/.exec(new X509Certificate(raw).issuer)?.[1] ?? "";
  }

  before(async function () {
    this.timeout(1_800_000);
    migration = createMigration(await resolveTestedConsul());
    defer(() => migration.stop());
    await migration.startLegacyServers();
    await createLegacyTokens(migration, ["orders", "web", "cron", "report"]);
    migration.startLegacyClients();

    const report = { Name: "report", Check: { Args: ["/bin/false"], Interval: "10s" } };
    await waitFor("cannot register report", () => agentApi(1, app).put("agent/service/register", report));
    await waitFor("cannot register billing", () => agentApi(2).put("agent/service/register", { Name: "billing" }));
    await lock("same-name", { Node: "agent-1", NodeChecks: [] });
    await lock("renamed", { Node: "host-2", NodeChecks: [] });
    await lock("server", { Node: "old-1", NodeChecks: [] });

    migration.startApplications("orders", [`${prefix}.21`, `${prefix}.22`], app);
    await migration.assertWritable();
  });

  it("1. the new servers join with certificates from the legacy CA, and no legacy node changes", async () => {
    await migration.joinNewServers();

    equal(await getIssuer(), "Agent CA");
    await migration.assertWritable();
    await assertLocks(["renamed", "same-name", "server"]);
  });

  it("2. the legacy servers leave, which ends only their own sessions", async () => {
    await migration.assertRejected(
      { "consul:migration": { legacyTls } },
      /until a new server has been the leader|have not left: old-1 .*old-2 .*old-3 /,
    );

    await migration.removeLegacyServers();
    await migration.cluster.applyAcl();
    await migration.up({ "consul:migration": { legacyTls } });

    await migration.assertWritable();
    await assertLocks(["renamed", "same-name"]);
  });

  it("3. the agents are replaced, and a session survives if its node keeps its name", async () => {
    await waitFor("cannot register web", () =>
      migration.legacy.cli("agent-1", ["services", "register", join(pki, "web.json")], app),
    );
    for (const index of [0, 1]) await migration.replaceAgent(index);

    await migration.assertWritable();
    await assertLocks(["same-name"]);
  });

  it("keeps a service from a config file only if it was also registered through the API", async () => {
    await waitFor("wrong services", async () => {
      const services = Object.keys(await migration.api.get<object>("catalog/services")).sort();
      deepEqual(services, ["billing", "consul", "consul-members", "orders", "report", "web"]);
    });
  });

  it("turns a script check into a critical TTL check", async () => {
    const assertCheck = (status: string) =>
      waitFor(`the check is not ${status}`, async () => {
        const checks = await migration.api.get<{ Type: string; Status: string }[]>("health/checks/report");
        deepEqual(
          checks.map(({ Type, Status }) => [Type, Status]),
          [["ttl", status]],
        );
      });

    await assertCheck("critical");
    await waitFor("cannot update the check", () => agentApi(1, app).put("agent/check/pass/service:report"));
    await assertCheck("passing");
  });

  it("rejects each step that would cut off the remaining legacy agent", async () => {
    await migration.assertRejected(ownCa(), /tls to use would cut off these legacy nodes: vm-3 \(127[^)]*\)\. /);
    await migration.assertRejected({ "consul:migration": undefined }, /first set consul:migration.tls to use/);
    await migration.assertRejected({ "consul:migration": { tls: "use" } }, /keep consul:migration.legacyTls/);

    await waitFor("vm-3 cannot write", () => agentApi(3, app).put("kv/vm-3", "still connected"));
  });

  it("counts a failed legacy agent until it is pruned, and ends its sessions that depend on serfHealth", async () => {
    await lock("serf-health", { Node: "vm-3" });
    await migration.legacy.stopNode("vm-3", "SIGKILL");
    await assertLocks(["same-name"]);

    await migration.assertRejected(ownCa(), /legacy nodes: vm-3 \(127.*force-leave -prune/);

    await waitFor("vm-3 is still in the catalog", async () => {
      await migration.api.put("agent/force-leave/vm-3?prune").catch(() => undefined); // fails once it is pruned
      equal(await migration.api.get("catalog/node/vm-3"), null);
    });
  });

  it("4. the servers switch to the stack's CA, without the legacy CA's key", async () => {
    await migration.up(ownCa());

    equal(await getIssuer(), "CA 1");
    await migration.assertWritable();
  });

  it("5. the migration cannot end while a service has no token", async () => {
    await migration.assertRejected({ "consul:migration": undefined }, /without an ACL token: billing\./);

    await waitFor("cannot deregister billing", async () => {
      await agentApi(2)
        .put("agent/service/deregister/billing")
        .catch(() => undefined); // fails once it is gone
      deepEqual(await migration.api.get("catalog/service/billing"), []);
    });
  });

  it("6. the legacy CA is dropped, and no acknowledged write is lost", async () => {
    await migration.up({ "consul:migration": undefined });
    await migration.cluster.applyAcl();

    ok(!migration.cluster.caCertificate.includes(legacyTls.caBundle));
    await waitFor("anonymous registrations are still accepted", () =>
      rejects(migration.cluster.api("server-1", null).put("agent/service/register", { Name: "billing" }), /403/),
    );
    await migration.assertWritable();
    await assertLocks(["same-name"]);
    console.log(`      ${migration.describeWrites()}`);
  });

  describe("rolling back", defineRollback);

  function defineRollback(): void {
    let startedAt: number;

    beforeEach(() => {
      startedAt = Date.now();
    });

    afterEach(async () => {
      await migration.assertWritable();
      console.log(`        ${migration.describeWrites(startedAt)}`);
    });

    it("step 6: the nodes trust the legacy CA again", async () => {
      await migration.assertRejected({ "consul:migration": { legacyTls } }, /no node trusts the legacy CA/);
      await migration.up(ownCa());

      ok(migration.cluster.caCertificate.includes(legacyTls.caBundle));
    });

    it("step 4: the legacy CA signs the servers' certificates again", async () => {
      await migration.up({ "consul:migration": { legacyTls } });

      equal(await getIssuer(), "Agent CA");
    });

    it("step 3: the legacy agents return", async () => {
      for (const index of [0, 1]) await migration.restoreAgent(index);
    });

    it("step 2: the legacy servers rejoin", async () => {
      await migration.up({ "consul:migration": { legacyTls, servers: migration.legacyAddresses } });
      await migration.restoreLegacyServers();
    });

    it("step 1: the new servers leave, and the legacy cluster has every write", async () => {
      await migration.removeNewServers();

      deepEqual(await waitFor("no leader", () => migration.listVoters()), servers);
      await waitFor("the legacy management token is rejected", () =>
        migration.legacy.api("old-2", management).get("acl/tokens"),
      );
      await assertLocks(["same-name"]);
      console.log(`        in total: ${migration.describeWrites()}`);
    });
  }
});
