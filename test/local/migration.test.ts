import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { mkdirSync, renameSync } from "fs";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { createSmokeTests } from "../../cli/commands/start/smoke-tests";
import { Api } from "../../cli/local-cluster/api";
import { Cluster, loopbackConfig } from "../../cli/local-cluster/supervisor";
import { logToStderr } from "../../cli/tools/progress";
import { LoadGenerator } from "../support/harness/load";
import { SimulatedRollout } from "../support/harness/simulated-rollout";
import { ports } from "../../lib/consul/config/node-config";
import { supportsLeadershipTransfer } from "../../lib/consul/versions/releases";
import { testedVersion } from "../support/runner/consul-binary";
import { reservePrefix } from "../support/local/addresses";
import { Application } from "../support/local/application";
import { resolveService } from "../support/local/dns-client";
import { listGossipKeys } from "../support/harness/trust";
import { LegacyCluster } from "../support/local/legacy-cluster";
import { useCleanups } from "../support/runner/cleanup";
import { useTempDir } from "../support/runner/temp-dir";

const prefix = reservePrefix();
const legacyServers = [1, 2, 3].map((n) => ({ name: `aly-consul-0${n}`, address: `${prefix}.${n}` }));
/** The Kubernetes nodes. A legacy agent is named after its host, a new one after the Kubernetes node. */
const hosts = [1, 2].map((n) => ({ host: `izbp1-host-${n}`, node: `agent-${n}`, address: `${prefix}.2${n}` }));
const publishedKey = "Qy3w6MjoXVOMvOMSkuj43+buObaHLS8p4JONwvH0RUg=";
const legacyManagementToken = "5eed0000-0000-4000-8000-000000000001";
const legacyAgentToken = "5eed0000-0000-4000-8000-000000000002";
const appToken = "5eed0000-0000-4000-8000-000000000003";

/** The legacy cluster's consul.json (docs/contributing/test-coverage.md). The original omits its tokens, so this test supplies some. */
const legacyConfig = {
  datacenter: "aly-consul",
  addresses: { http: "0.0.0.0", dns: "0.0.0.0" },
  bind_addr: '{{ GetInterfaceIP "eth0" }}',
  client_addr: "0.0.0.0",
  data_dir: "/consul/data",
  rejoin_after_leave: true,
  retry_join: ["10.16.190.29", "10.16.190.28", "10.16.190.30"],
  verify_incoming: false,
  verify_outgoing: false,
  disable_remote_exec: false,
  encrypt: publishedKey,
  encrypt_verify_incoming: true,
  encrypt_verify_outgoing: true,
};
const buildAclConfig = (tokens: object) => ({
  enabled: true,
  default_policy: "deny",
  down_policy: "extend-cache",
  tokens,
});
const intruder = { name: "intruder", address: `${prefix}.31` };

/** Follows docs/operations/migration.md on a real cluster. The tests run in order. */
describe("migrating a legacy cluster with ACLs and gossip encryption", function () {
  this.timeout(900_000);
  const directory = useTempDir();
  let cluster: Cluster;
  let legacy: LegacyCluster;
  const defer = useCleanups();

  /** The node whose agent is being replaced. Only lookups on this node may fail. */
  let replacing: string | undefined;
  const failures: string[] = [];
  /** Applications that register, renew their checks and use the KV store, with and without a token. */
  let applications: Application[] = [];
  const failedLookupsByNode = new Map<string, number>();
  let lookupCount = 0;

  before(async function () {
    this.timeout(1_800_000);
    cluster = new Cluster({
      dir: join(directory, "new"),
      config: {
        ...loopbackConfig(prefix, 3, 2),
        "consul:datacenter": "aly-consul",
        "consul:gossip": JSON.stringify({ existingKey: publishedKey }),
        "consul:migration": JSON.stringify({ servers: legacyServers.map(({ address }) => address) }),
      },
    });
    defer(() => cluster.stop());
    // The first two steps run the program and find the Consul binary. They start no nodes.
    for (const step of cluster.steps().slice(0, 2)) await step.run(logToStderr);

    legacy = new LegacyCluster({
      consul: cluster.consul,
      directory,
      servers: legacyServers,
      clients: [...hosts.map(({ host, address }) => ({ name: host, address })), intruder],
      server: {
        ...legacyConfig,
        server: true,
        bootstrap_expect: 3,
        acl: buildAclConfig({ initial_management: legacyManagementToken, agent: legacyAgentToken }),
      },
      client: { ...legacyConfig, acl: buildAclConfig({ agent: legacyAgentToken }) },
    });
    defer(() => legacy.stop());
    for (const { name } of legacyServers) legacy.start(name);
    const api = legacyApi();
    await cluster.waitFor("the legacy servers have no leader", async () => match(await api.get("status/leader"), /:/));

    const createPolicy = (Name: string, Rules: string) => api.put("acl/policy", { Name, Rules });
    await cluster.waitFor("the legacy ACL system is not ready", async () => {
      await createPolicy("agent", 'node_prefix "" { policy = "write" } service_prefix "" { policy = "read" }');
    });
    const rules =
      'service_prefix "" { policy = "write" } node_prefix "" { policy = "read" } key_prefix "" { policy = "write" }';
    await createPolicy("app", rules);
    await createPolicy("open", rules);
    await api.put("acl/token", { SecretID: legacyAgentToken, Policies: [{ Name: "agent" }] });
    await api.put("acl/token", { SecretID: appToken, Policies: [{ Name: "app" }] });
    await api.put("acl/token/00000000-0000-0000-0000-000000000002", { Policies: [{ Name: "open" }] });
    await api.put("kv/user/config/connections", "5");

    for (const { host, address } of hosts) {
      legacy.start(host);
      const agent = new Api(`http://${address}:${ports.http}`, appToken);
      const service = { ID: `orders-${host}`, Name: "orders", Address: address, Port: 8080 };
      await cluster.waitFor(`${host} does not accept registrations`, () =>
        agent.put("agent/service/register", service),
      );
      // An application that has no token.
      const billing = { ID: `billing-${host}`, Name: "billing", Port: 8081 };
      await anonymousApi(address).put("agent/service/register", billing);
    }
    await cluster.waitFor("orders is not discoverable", async () =>
      equal((await resolveOrders(hosts[0]?.address ?? "")).length, 2),
    );

    startLookups();
    applications = hosts.flatMap(({ address }) => [
      new Application("shipping", address, appToken),
      new Application("returns", address),
    ]);
  });

  const anonymousApi = (address: string) => new Api(`http://${address}:${ports.http}`);
  const listInstances = (service: string) =>
    cluster.api("server-1").get<{ ServiceID: string }[]>(`catalog/service/${service}`);
  /** A legacy server's API, with the legacy management token. */
  const legacyApi = () => legacy.api("aly-consul-01", legacyManagementToken);
  /** A new server's API, with the same token: it is the only valid one until a new server is the leader. */
  const newApi = () => cluster.api("server-1", legacyManagementToken);
  const listPeers = async (api: Api) => {
    type Peers = { Servers: { Node: string; ID: string; Voter: boolean; Leader: boolean }[] };
    return (await api.get<Peers>("operator/raft/configuration")).Servers;
  };
  const listVoters = async (api: Api) =>
    (await listPeers(api))
      .filter(({ Voter }) => Voter)
      .map(({ Node }) => Node)
      .sort();
  const resolveOrders = (agent: string) => resolveService({ address: agent, port: ports.dns }, "orders");

  /** Resolves `orders` through each node's own agent, ten times a second, until the suite ends. */
  function startLookups(): void {
    for (const { node, address } of hosts) {
      const lookUp = async () => {
        lookupCount += 1;
        const replacingAtStart = replacing;
        const found = await resolveOrders(address).catch((error: unknown) => error as Error);
        if (!(found instanceof Error) && found.length > 0) return;
        failedLookupsByNode.set(node, (failedLookupsByNode.get(node) ?? 0) + 1);
        if (replacingAtStart !== node && replacing !== node) {
          failures.push(`${node}: ${found instanceof Error ? found.message : "no instance"}`);
        }
      };
      const load = new LoadGenerator(100, lookUp, { clients: 1 });
      defer(() => load.stop());
    }
  }

  afterEach(() => {
    deepEqual(failures, [], "failed lookups");
    deepEqual(
      applications.flatMap(({ refused }) => refused),
      [],
      "denied requests",
    );
  });

  const waitUntilHealthy = () =>
    cluster.waitFor("not every server is a healthy voter", async () => {
      type Health = { Healthy: boolean; Servers: { Healthy: boolean; Voter: boolean }[] };
      const { Servers } = await newApi().get<Health>("operator/autopilot/health");
      ok(Servers.length >= 3 && Servers.every(({ Healthy, Voter }) => Healthy && Voter));
    });

  /** Runs `consul leave` on a legacy server and waits until the rest are healthy. */
  async function leave(name: string): Promise<void> {
    await legacy.leave(name, legacyManagementToken);
    await cluster.waitFor(`${name} is still a Raft peer`, async () => ok(!(await listVoters(newApi())).includes(name)));
    await waitUntilHealthy();
  }

  /** Stops and deregisters the matching applications, and asserts that none lost an acknowledged write. */
  async function stopApplications(matches: (name: string) => boolean): Promise<void> {
    const stopping = applications.filter(({ name }) => matches(name));
    applications = applications.filter(({ name }) => !matches(name));
    for (const application of stopping) {
      await application.stop();
      deepEqual(await application.findLostWrites(cluster.api("server-1")), []);
    }
  }

  /** Simulates `pulumi up` from step 5 on, when the stack manages every node. */
  let rollout: SimulatedRollout;
  async function up(change: Readonly<Record<string, string | undefined>>): Promise<void> {
    await rollout.up(change, (node) => {
      replacing = node;
      return Promise.resolve();
    });
    replacing = undefined;
  }

  it("1. the new servers join with the legacy gossip key and become voters", async () => {
    for (const name of ["server-1", "server-2", "server-3"]) cluster.start(name);
    const all = [...legacyServers.map(({ name }) => name), "server-1", "server-2", "server-3"];
    await cluster.waitFor("not all six servers are voters", async () => deepEqual(await listVoters(legacyApi()), all));
    equal(await legacyApi().get("kv/user/config/connections?raw"), "5");

    // `pulumi up` succeeds although the legacy servers do not know the stack's management token.
    await new SimulatedRollout(cluster).up({});
  });

  it("2. a new server becomes the leader and creates the stack's tokens; the legacy tokens stay valid", async () => {
    const servers = () => listPeers(newApi());
    if (supportsLeadershipTransfer(testedVersion)) {
      const successor = (await servers()).find(({ Node }) => Node === "server-1");
      await legacyApi().request("POST", `operator/raft/transfer-leader?id=${successor?.ID ?? ""}`);
    } else {
      const waitForLeader = () =>
        cluster.waitFor("no leader", async () => {
          const found = (await servers()).find(({ Leader }) => Leader);
          ok(found);
          return found.Node;
        });
      for (let name = await waitForLeader(); legacy.isRunning(name); name = await waitForLeader()) {
        await leave(name);
      }
    }
    await cluster.applyAcl();

    equal(
      (await cluster.api("server-1").get<{ Description: string }>("acl/token/self")).Description,
      "Initial Management Token",
    );
    const { SecretID } = await newApi().get<{ SecretID: string }>("acl/token/self");
    equal(SecretID, legacyManagementToken);
  });

  it("3. the legacy servers leave one at a time, and the legacy agents keep working", async () => {
    for (const { name } of legacyServers) if (legacy.isRunning(name)) await leave(name);
    deepEqual(await listVoters(cluster.api("server-1")), ["server-1", "server-2", "server-3"]);
    equal(await cluster.api("server-2").get("kv/user/config/connections?raw"), "5");
    await cluster.update({ "consul:migration": JSON.stringify({}) });
  });

  for (const { host, node, address } of hosts) {
    it(`4. the agent of ${node} is replaced, and restores its services from the data directory`, async () => {
      replacing = node;
      await legacy.stopNode(host);
      // On Kubernetes this is consul:agents.hostDataPath: the data directory of the legacy agents.
      mkdirSync(join(cluster.dir, node), { recursive: true });
      renameSync(legacy.getDataDir(host), join(cluster.dir, node, "data"));
      cluster.start(node);
      await cluster.waitFor(`${node} does not respond`, async () => ok((await resolveOrders(address)).length > 0));
      replacing = undefined;

      await cluster.waitFor("not all instances of orders are discoverable", async () => {
        deepEqual(
          (await resolveOrders(address)).sort(),
          hosts.map((entry) => entry.address),
        );
      });
      await cluster.waitFor("the node has not been renamed", async () => {
        const nodes = await cluster.api("server-1").get<{ Node: string; Address: string }[]>("catalog/nodes");
        deepEqual(
          nodes.filter((entry) => entry.Address === address).map(({ Node }) => Node),
          [node],
        );
      });
    });
  }

  it("5. a rolling update enables TLS between the servers", async () => {
    rollout = new SimulatedRollout(cluster);
    await up({ "consul:migration": JSON.stringify({ tls: "use" }) });
  });

  it("6. an application without a token can still deregister its service", async () => {
    for (const { host, address } of hosts) {
      await anonymousApi(address).put(`agent/service/deregister/billing-${host}`);
    }
    await cluster.waitFor("billing is still registered", async () => deepEqual(await listInstances("billing"), []));
  });

  it("7. TLS and tokens are enforced, and an agent with the legacy configuration is rejected", async () => {
    await stopApplications((name) => name === "returns");
    await rejects(up({ "consul:migration": undefined }), /cannot tell whether these services use an ACL token/);
    await up({ "consul:gate": JSON.stringify({ ignoreMissingTokens: true }) });
    await cluster.applyAcl(); // consul-acl.service does this whenever a server starts

    const [{ address: agent } = { address: "" }] = hosts;
    await cluster.waitFor("anonymous registrations are still accepted", () =>
      rejects(anonymousApi(agent).put("agent/service/register", { Name: "billing", Port: 8081 }), /403/),
    );

    legacy.start(intruder.name, { retry_join: [`${prefix}.11`] });
    // The agent tries each server for 7 s or more before it reports an error, so a 10 s timeout is too short.
    const api = legacy.api(intruder.name, legacyManagementToken, 60_000);
    const assertRpcFails = () => rejects(api.get("catalog/nodes"), /No known Consul servers|rpc error making call/);
    try {
      await cluster.waitFor("the legacy agent did not start", assertRpcFails);
      await sleep(3000);
      // It has the published gossip key, but its RPCs are rejected, so it cannot resolve any token.
      await assertRpcFails();
    } finally {
      await legacy.stopNode(intruder.name);
    }
  });

  it("8. the published gossip key is rotated", async () => {
    const existingKey = publishedKey;
    await up({ "consul:gossip": JSON.stringify({ existingKey, alsoAccepted: [2] }) });
    await up({ "consul:gossip": JSON.stringify({ existingKey, generation: 2, alsoAccepted: [1] }) });
    await up({ "consul:gossip": JSON.stringify({ generation: 2 }) });

    const file = cluster.node("server-1").files.find(({ path }) => path.endsWith("secrets.json"))?.content ?? "";
    const { encrypt } = JSON.parse(file) as { encrypt: string };
    ok(encrypt !== publishedKey);
    deepEqual(await listGossipKeys(cluster), [encrypt]);
  });

  it("9. the legacy tokens are revoked, leaving only the new cluster with the legacy data", async () => {
    await stopApplications(() => true);
    // By now the applications have re-registered with tokens from consul:apps.
    for (const { host, address } of hosts) {
      const agent = new Api(`http://${address}:${ports.http}`, cluster.managementToken);
      await agent.put("agent/service/register", { ID: `orders-${host}`, Name: "orders", Address: address, Port: 8080 });
    }

    const api = cluster.api("server-1");
    const tokens = await api.get<{ AccessorID: string; SecretID: string }[]>("acl/tokens");
    for (const { AccessorID, SecretID } of tokens) {
      if ([legacyManagementToken, legacyAgentToken, appToken].includes(SecretID)) {
        await api.delete(`acl/token/${AccessorID}`);
      }
    }

    await rejects(cluster.api("server-1", legacyManagementToken).get("acl/tokens"), /403/);
    equal(await api.get("kv/user/config/connections?raw"), "5");
    await cluster.waitForCatalogSync();
    for (const check of createSmokeTests(cluster)) await check.run(() => undefined);
  });

  it("fails lookups only on a node whose own agent is being replaced", () => {
    ok(lookupCount > 300, String(lookupCount));
    const failed = JSON.stringify([...failedLookupsByNode]);
    console.log(`      ${lookupCount} lookups; failed while the node's own agent was being replaced: ${failed}`);
  });
});
