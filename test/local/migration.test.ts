import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { mkdirSync, mkdtempSync, renameSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { createSmokeTests } from "../../cli/commands/start/smoke-tests";
import { Api } from "../../cli/local-cluster/api";
import { Cluster, loopbackConfig } from "../../cli/local-cluster/supervisor";
import { logToStderr } from "../../cli/tools/progress";
import { SimulatedRollout } from "../../hack/harness/simulated-rollout";
import { ports } from "../../lib/consul/config";
import { supportsLeadershipTransfer } from "../../lib/consul/releases";
import { testedVersion } from "../support/consul-binary";
import { Application } from "../support/local/application";
import { ask } from "../support/local/dns-client";
import { eventually } from "../support/local/kube-cluster";
import { HandMade } from "../support/local/legacy-cluster";

const prefix = "127.37.0";
const handMade = [1, 2, 3].map((n) => ({ name: `aly-consul-0${n}`, address: `${prefix}.${n}` }));
/** Hosts of the Kubernetes cluster; a hand-made agent has its host's name, ours the name that Kubernetes knows. */
const hosts = [1, 2].map((n) => ({ host: `izbp1-host-${n}`, node: `agent-${n}`, address: `${prefix}.2${n}` }));
const publishedKey = "Qy3w6MjoXVOMvOMSkuj43+buObaHLS8p4JONwvH0RUg=";
const oldManagement = "5eed0000-0000-4000-8000-000000000001";
const oldAgentToken = "5eed0000-0000-4000-8000-000000000002";
const appToken = "5eed0000-0000-4000-8000-000000000003";

/** The consul.json of the hand-made cluster (docs/origins.md), with tokens where its author left his out. */
const written = {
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
const acl = (tokens: object) => ({ enabled: true, default_policy: "deny", down_policy: "extend-cache", tokens });
const intruder = { name: "intruder", address: `${prefix}.31` };

/** docs/migration.md, step by step, on a real cluster that starts as the hand-made one. */
describe("moving a hand-made cluster", function () {
  this.timeout(900_000);
  let directory: string;
  let cluster: Cluster;
  let old: HandMade;
  const undo: (() => unknown)[] = [];

  /** The one node whose agent is being replaced right now: its own lookups may fail, nobody else's. */
  let replacing: string | undefined;
  const failures: string[] = [];
  /** Applications that register, renew, read and write keys, with a token and without one. */
  let applications: Application[] = [];
  const missed = new Map<string, number>();
  let lookups = 0;

  before(async function () {
    this.timeout(1_800_000);
    directory = mkdtempSync(join(tmpdir(), "consul-migration-"));
    undo.push(() => rmSync(directory, { recursive: true, force: true }));
    cluster = new Cluster({
      dir: join(directory, "new"),
      config: {
        ...loopbackConfig(prefix, 3, 2),
        "consul:datacenter": "aly-consul",
        "consul:gossip": JSON.stringify({ existingKey: publishedKey }),
        "consul:migration": JSON.stringify({ servers: handMade.map(({ address }) => address) }),
      },
    });
    undo.push(() => cluster.stop());
    // The program and Consul itself; nothing is started yet.
    for (const step of cluster.steps().slice(0, 2)) await step.run(logToStderr);

    old = new HandMade({
      consul: cluster.consul,
      directory,
      servers: handMade,
      clients: [...hosts.map(({ host, address }) => ({ name: host, address })), intruder],
      server: {
        ...{ ...written, server: true, bootstrap_expect: 3 },
        acl: acl({ initial_management: oldManagement, agent: oldAgentToken }),
      },
      client: { ...written, acl: acl({ agent: oldAgentToken }) },
    });
    undo.push(() => old.stop());
    for (const { name } of handMade) old.start(name);
    const api = oldApi();
    await cluster.waitFor("the hand-made servers have no leader", async () =>
      match(await api.get("status/leader"), /:/),
    );
    const policy = (Name: string, Rules: string) => api.put("acl/policy", { Name, Rules });
    await cluster.waitFor("the hand-made tokens are not there", async () => {
      await policy("agent", 'node_prefix "" { policy = "write" } service_prefix "" { policy = "read" }');
    });
    const rules =
      'service_prefix "" { policy = "write" } node_prefix "" { policy = "read" } key_prefix "" { policy = "write" }';
    await policy("app", rules);
    await policy("open", rules);
    await api.put("acl/token", { SecretID: oldAgentToken, Policies: [{ Name: "agent" }] });
    await api.put("acl/token", { SecretID: appToken, Policies: [{ Name: "app" }] });
    await api.put("acl/token/00000000-0000-0000-0000-000000000002", { Policies: [{ Name: "open" }] });
    await api.put("kv/user/config/connections", "5");
    for (const { host, address } of hosts) {
      old.start(host);
      const agent = new Api(`http://${address}:${ports.http}`, appToken);
      const service = { ID: `orders-${host}`, Name: "orders", Address: address, Port: 8080 };
      await cluster.waitFor(`${host} takes no registration`, () => agent.put("agent/service/register", service));
      // An application that has no token.
      const billing = { ID: `billing-${host}`, Name: "billing", Port: 8081 };
      await withoutToken(address).put("agent/service/register", billing);
    }
    await cluster.waitFor("orders is not found", async () =>
      equal((await addresses(hosts[0]?.address ?? "")).length, 2),
    );
    watch();
    applications = hosts.flatMap(({ address }) => [
      new Application("shipping", address, appToken),
      new Application("returns", address),
    ]);
  });
  after(async () => {
    for (const step of undo.reverse()) await step();
  });

  const withoutToken = (address: string) => new Api(`http://${address}:${ports.http}`);
  const instances = (service: string) =>
    cluster.api("server-1").get<{ ServiceID: string }[]>(`catalog/service/${service}`);
  /** The hand-made servers' API, with their token for everything. */
  const oldApi = () => old.api("aly-consul-01", oldManagement);
  /** One of ours, with that token: there is no other before one of ours leads. */
  const newApi = () => cluster.api("server-1", oldManagement);
  const raft = async (api: Api) => {
    type Peers = { Servers: { Node: string; ID: string; Voter: boolean; Leader: boolean }[] };
    return (await api.get<Peers>("operator/raft/configuration")).Servers;
  };
  const voters = async (api: Api) =>
    (await raft(api))
      .filter(({ Voter }) => Voter)
      .map(({ Node }) => Node)
      .sort();
  const addresses = async (agent: string) => {
    const { answers } = await ask({ address: agent, port: ports.dns }, "orders.service.consul");
    return answers.flatMap((answer) => (answer.type === "A" ? [answer.data] : []));
  };

  /** Applications on both nodes look up `orders` at the agent of their node, ten times a second, all the time. */
  function watch(): void {
    let stopped = false;
    const watchers = hosts.map(async ({ node, address }) => {
      while (!stopped) {
        await sleep(100);
        lookups += 1;
        const before = replacing;
        const found = await addresses(address).catch((error: unknown) => error as Error);
        if (!(found instanceof Error) && found.length > 0) continue;
        missed.set(node, (missed.get(node) ?? 0) + 1);
        if (before !== node && replacing !== node) {
          failures.push(`${node}: ${found instanceof Error ? found.message : "no instance"}`);
        }
      }
    });
    undo.push(async () => {
      stopped = true;
      await Promise.all(watchers);
    });
  }
  afterEach(() => {
    deepEqual(failures, [], "lookups that failed");
    deepEqual(
      applications.flatMap(({ refused }) => refused),
      [],
      "what was refused",
    );
  });

  const allWell = () =>
    cluster.waitFor("not every server is a healthy voter", async () => {
      type Health = { Healthy: boolean; Servers: { Healthy: boolean; Voter: boolean }[] };
      const { Servers } = await newApi().get<Health>("operator/autopilot/health");
      ok(Servers.length >= 3 && Servers.every(({ Healthy, Voter }) => Healthy && Voter));
    });

  /** `consul leave` on an old server. */
  async function leave(name: string): Promise<void> {
    await old.leave(name, oldManagement);
    await cluster.waitFor(`${name} is still in raft`, async () => ok(!(await voters(newApi())).includes(name)));
    await allWell();
  }

  /** Applications that end deregister what they have registered. Every write that was acknowledged is there. */
  async function ends(which: (name: string) => boolean): Promise<void> {
    const ending = applications.filter(({ name }) => which(name));
    applications = applications.filter(({ name }) => !which(name));
    for (const one of ending) {
      await one.end();
      deepEqual(await one.lost(cluster.api("server-1")), []);
    }
  }

  /** What `pulumi up` does from step 5 on, when every node is ours. */
  let rollout: SimulatedRollout;
  async function up(change: Readonly<Record<string, string | undefined>>): Promise<void> {
    await rollout.up(change, (node) => {
      replacing = node;
      return Promise.resolve();
    });
    replacing = undefined;
  }

  it("1. our servers join the old ones, with their key, and become voters of the same cluster", async () => {
    for (const name of ["server-1", "server-2", "server-3"]) cluster.start(name);
    const all = [...handMade.map(({ name }) => name), "server-1", "server-2", "server-3"];
    await cluster.waitFor("not all six are voters", async () => deepEqual(await voters(oldApi()), all));
    equal(await oldApi().get("kv/user/config/connections?raw"), "5");
    // The old servers do not know this program's token, and `up` ends all the same.
    await new SimulatedRollout(cluster).up({});
  });

  it("2. leadership goes to one of ours, which makes our tokens; the old ones stay valid", async () => {
    const servers = () => raft(newApi());
    if (supportsLeadershipTransfer(testedVersion)) {
      const heir = (await servers()).find(({ Node }) => Node === "server-1");
      await oldApi().request("POST", `operator/raft/transfer-leader?id=${heir?.ID ?? ""}`);
    } else {
      const leader = () =>
        cluster.waitFor("nobody leads", async () => {
          const found = (await servers()).find(({ Leader }) => Leader);
          ok(found);
          return found.Node;
        });
      for (let name = await leader(); old.runs(name); name = await leader()) await leave(name);
    }
    await cluster.applyAcl();
    equal(
      (await cluster.api("server-1").get<{ Description: string }>("acl/token/self")).Description,
      "Initial Management Token",
    );
    const { SecretID } = await newApi().get<{ SecretID: string }>("acl/token/self");
    equal(SecretID, oldManagement);
  });

  it("3. the old servers leave, one after another, and the hand-made agents go on with ours", async () => {
    for (const { name } of handMade) if (old.runs(name)) await leave(name);
    deepEqual(await voters(cluster.api("server-1")), ["server-1", "server-2", "server-3"]);
    equal(await cluster.api("server-2").get("kv/user/config/connections?raw"), "5");
    await cluster.update({ "consul:migration": JSON.stringify({}) });
  });

  for (const { host, node, address } of hosts) {
    it(`4. the agent of ${node} is replaced by ours, with its data: its services are registered again by themselves`, async () => {
      replacing = node;
      await old.end(host);
      // On Kubernetes this is consul:agents.hostDataPath: the directory of the hand-made agents.
      mkdirSync(join(cluster.dir, node), { recursive: true });
      renameSync(old.dataOf(host), join(cluster.dir, node, "data"));
      cluster.start(node);
      await cluster.waitFor(`${node} does not answer`, async () => ok((await addresses(address)).length > 0));
      replacing = undefined;
      await cluster.waitFor("orders is not complete", async () => {
        deepEqual(
          (await addresses(address)).sort(),
          hosts.map((one) => one.address),
        );
      });
      await cluster.waitFor("the node has not its new name", async () => {
        const nodes = await cluster.api("server-1").get<{ Node: string; Address: string }[]>("catalog/nodes");
        deepEqual(
          nodes.filter((entry) => entry.Address === address).map(({ Node }) => Node),
          [node],
        );
      });
    });
  }

  it("5. our servers use TLS among themselves, one after another", async () => {
    rollout = new SimulatedRollout(cluster);
    await up({ "consul:migration": JSON.stringify({ tls: "use" }) });
  });

  it("6. an application without a token still takes away what it has registered", async () => {
    for (const { host, address } of hosts) {
      await withoutToken(address).put(`agent/service/deregister/billing-${host}`);
    }
    await cluster.waitFor("billing is still there", async () => deepEqual(await instances("billing"), []));
  });

  it("7. TLS and tokens are demanded: the hand-made configuration gets in no more", async () => {
    await ends((name) => name === "returns");
    await up({ "consul:migration": undefined });
    await cluster.applyAcl(); // consul-acl.service does so on each server that starts
    const [{ address: agent } = { address: "" }] = hosts;
    await cluster.waitFor("a registration without a token is still taken", () =>
      rejects(withoutToken(agent).put("agent/service/register", { Name: "billing", Port: 8081 }), /403/),
    );
    old.start(intruder.name, { retry_join: [`${prefix}.11`] });
    // Its agent asks one server after another for 7 s and more before it says that none answers: ten are not enough.
    const api = old.api(intruder.name, oldManagement, 60_000);
    const refused = () => rejects(api.get("catalog/nodes"), /No known Consul servers|rpc error making call/);
    try {
      await cluster.waitFor("it does not even start", refused);
      await sleep(3000);
      // It knows the gossip key, which was published; RPC is refused all the same, and so it can check no token.
      await refused();
    } finally {
      await old.end(intruder.name);
    }
  });

  it("8. the published gossip key is replaced by one that nobody has seen", async () => {
    const existingKey = publishedKey;
    await up({ "consul:gossip": JSON.stringify({ existingKey, alsoAccepted: [2] }) });
    await up({ "consul:gossip": JSON.stringify({ existingKey, generation: 2, alsoAccepted: [1] }) });
    await up({ "consul:gossip": JSON.stringify({ generation: 2 }) });
    // A node that gossip takes for away just then makes it an error: asked again.
    const rings = await eventually("every node says its keys", () =>
      cluster.api("server-1").get<{ Keys: Record<string, number> }[]>("operator/keyring"),
    );
    const file = cluster.node("server-1").files.find(({ path }) => path.endsWith("secrets.json"))?.content ?? "";
    const { encrypt } = JSON.parse(file) as { encrypt: string };
    ok(encrypt !== publishedKey);
    for (const { Keys } of rings) deepEqual(Object.keys(Keys), [encrypt]);
  });

  it("9. the old tokens are revoked, and what is there is exactly our cluster, with the old one's data", async () => {
    await ends(() => true);
    // By now the applications have tokens of consul:apps and have registered with them.
    for (const { address } of hosts) {
      const agent = new Api(`http://${address}:${ports.http}`, cluster.managementToken);
      const host = hosts.find((one) => one.address === address)?.host ?? "";
      await agent.put("agent/service/register", { ID: `orders-${host}`, Name: "orders", Address: address, Port: 8080 });
    }
    const api = cluster.api("server-1");
    const tokens = await api.get<{ AccessorID: string; SecretID: string }[]>("acl/tokens");
    for (const { AccessorID, SecretID } of tokens) {
      if ([oldManagement, oldAgentToken, appToken].includes(SecretID)) await api.delete(`acl/token/${AccessorID}`);
    }
    await rejects(cluster.api("server-1", oldManagement).get("acl/tokens"), /403/);
    equal(await api.get("kv/user/config/connections?raw"), "5");
    await cluster.waitForCatalogSync();
    for (const check of createSmokeTests(cluster)) await check.run(() => undefined);
  });

  it("missed no lookup but those of a node at its own agent while that was replaced", () => {
    ok(lookups > 300, String(lookups));
    console.log(
      `      ${lookups} lookups; missed at a node's own agent while it was replaced: ${JSON.stringify([...missed])}`,
    );
  });
});
