import { deepEqual, equal, match, notEqual, ok, rejects } from "assert/strict";
import { execFile } from "child_process";
import { createHash, randomBytes } from "crypto";
import { once } from "events";
import { chmodSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "fs";
import { AddressInfo, createServer } from "net";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { promisify } from "util";
import { Resolver } from "../../cli/local-cluster/dns";
import { stableJson } from "../../lib/util/stable-json";
import { LoadGenerator } from "../support/harness/load";
import { buildAppRules, buildGrantObjects, snapshotMetricsKey, snapshotRules } from "../../lib/consul/acl/applications";
import { ports } from "../../lib/consul/config/node-config";
import { useCluster } from "../support/local/cluster";
import { queryDns } from "../support/local/dns-client";
import { eventually } from "../support/harness/health";
import { takeSnapshot } from "../support/local/snapshots";

const uuid = (n: number) => `f1c70e5a-0000-4000-8000-${String(n).padStart(12, "0")}`;
const orders = { services: ["orders"], kv: { read: ["config/"], write: ["state/"] } };
const servers = ["server-1", "server-2", "server-3"];

describe("snapshot and restore, on a real cluster", function () {
  this.timeout(600_000);
  // As on ECS, so that Raft takes a snapshot only on request.
  const cluster = useCluster({ agents: 2, serverSettings: { extraConfig: { raft_snapshot_threshold: 16_384 } } });
  const { tempDir: directory } = cluster;
  const snapshots = join(directory, "snapshots");

  before(async function () {
    const grants = [
      { name: "orders", rules: buildAppRules(orders), secrets: [uuid(1)] },
      { name: "consul-snapshots", rules: snapshotRules, secrets: [uuid(2)] },
    ];
    const api = cluster.api(await cluster.waitForLeader());
    await cluster.applyAcl(buildGrantObjects({ project: "consul", stack: "prod" }, grants));
    for (let i = 0; i < 300; i++) await api.put(`kv/config/${i}`, randomBytes(64).toString("hex"));
    await api.put("catalog/register", {
      ...{ Node: "outside", Address: "10.9.9.9" },
      Service: { Service: "database", Port: 5432 },
    });
    await cluster.waitFor("the agent cannot resolve the token", () =>
      cluster.api("agent-1", uuid(1)).put("agent/service/register", { Name: "orders", Port: 80, Tags: ["v1"] }),
    );
    await cluster.waitFor("orders is not in the catalog", async () => {
      equal((await api.get<unknown[]>("catalog/service/orders")).length, 1);
    });
  });

  const listSnapshots = () => readdirSync(snapshots).sort();
  const getNewestSnapshot = () => join(snapshots, listSnapshots().at(-1) ?? "");
  const fetchKeys = async (node: string) =>
    (await cluster.api(node).get<{ Key: string; Value: string; CreateIndex: number }[]>("kv/config/?recurse")).map(
      ({ Key, Value, CreateIndex }) => [Key, Value, CreateIndex],
    );

  /** Fetches everything that a restore must preserve: keys, services, policies and tokens. */
  async function fetchState(node: string) {
    const api = cluster.api(node);
    const names = Object.keys(await api.get<object>("catalog/services")).sort();
    type Service = { Node: string; ServiceID: string; ServiceTags: string[]; ServicePort: number };
    const services = await Promise.all(names.map((name) => api.get<Service[]>(`catalog/service/${name}`)));
    type Token = { AccessorID: string; SecretID: string; Policies?: { Name: string }[] };
    const tokens = (await api.get<Token[]>("acl/tokens")).map(({ AccessorID, SecretID, Policies = [] }) => ({
      AccessorID,
      SecretID,
      policies: Policies.map(({ Name }) => Name),
    }));
    const policies = (await api.get<{ Name: string; Hash: string }[]>("acl/policies")).map(({ Name, Hash }) => [
      Name,
      Hash,
    ]);
    return {
      keys: createHash("sha256")
        .update(stableJson(await fetchKeys(node)))
        .digest("hex"),
      services: services
        .flat()
        .map(({ Node, ServiceID, ServiceTags, ServicePort }) => ({ Node, ServiceID, ServiceTags, ServicePort })),
      tokens: tokens.sort((a, b) => (a.AccessorID < b.AccessorID ? -1 : 1)),
      policies: policies.sort(),
    };
  }

  /** @throws if the server sees no leader */
  async function fetchLeader(server: string): Promise<string> {
    const leader = await cluster.api(server, null).get<string>("status/leader");
    if (leader === "") throw new Error("no leader");
    return leader;
  }

  /** Waits for three healthy voters. A wiped server has a new node ID, and the leader reconciles only once a minute. */
  async function waitForHealthyVoters(): Promise<void> {
    const expected = [true, true, true, true];
    await cluster.waitFor(
      "there are not three healthy voters",
      async () => {
        type Health = { Healthy: boolean; Servers: { Voter: boolean }[] };
        const health = await cluster.api(await cluster.waitForLeader()).get<Health>("operator/autopilot/health");
        deepEqual([health.Healthy, ...health.Servers.map(({ Voter }) => Voter)], expected);
      },
      150,
    );
  }

  /**
   * A new cluster has a leader before it has a Connect CA, and a restore in between breaks the CA
   * (docs/contributing/assumptions/consul.md). A consistent read succeeds only after the leader has finished initializing.
   */
  async function waitForConnectCa(server: string): Promise<void> {
    await cluster.waitFor("the Connect CA is not initialized", async () => {
      const roots = await cluster.api(server).get<{ ActiveRootID: string }>("connect/ca/roots?consistent");
      notEqual(roots.ActiveRootID, "");
    });
  }

  async function restore(file: string, server: string): Promise<number> {
    await waitForConnectCa(server);

    const startedAt = Date.now();
    await promisify(execFile)(cluster.consul, ["snapshot", "restore", file], {
      env: {
        CONSUL_HTTP_ADDR: `http://${cluster.node(server).address}:${ports.http}`,
        CONSUL_HTTP_TOKEN_FILE: cluster.tokenFile,
      },
    });
    return (Date.now() - startedAt) / 1000;
  }

  it("takes a snapshot on every server, with no load on the leader from the followers", async () => {
    const leader = await cluster.waitForLeader();
    const followers = servers.filter((name) => name !== leader);
    const countRaftSnapshots = (): number => cluster.logs(leader).split("starting snapshot up to").length;
    const before = countRaftSnapshots();

    const outputs = followers.map((server) => takeSnapshot(cluster, server, join(directory, `own-${server}`)));
    for (const output of await Promise.all(outputs)) match(output, /\.follower\.snap, raft index \d{3,}\n$/);
    equal(countRaftSnapshots(), before);
    await rejects(cluster.api(leader).get(`kv/${snapshotMetricsKey}`), /404/);

    match(await takeSnapshot(cluster, leader, snapshots), /\.snap, raft index \d{3,}\n$/);
    equal(listSnapshots().length, 1);
    equal(countRaftSnapshots(), before + 1);
  });

  it("retains the configured number of newest snapshots, readable only by their owner", async () => {
    const leader = await cluster.waitForLeader();
    const [oldest = ""] = listSnapshots();

    for (let i = 0; i < 3; i++) {
      await sleep(1000); // file names have a resolution of one second
      await takeSnapshot(cluster, leader, snapshots, { keep: 3 });
    }

    equal(listSnapshots().length, 3);
    ok(!listSnapshots().includes(oldest));
    equal(statSync(getNewestSnapshot()).mode & 0o777, 0o600);
    equal(statSync(snapshots).mode & 0o777, 0o700);
  });

  it("publishes the time and size of the last snapshot as Prometheus metrics", async () => {
    const text = await cluster.api("agent-1").get<string>(`kv/${snapshotMetricsKey}?raw`);
    const getMetric = (name: string) => Number(new RegExp(`^${name} (\\S+)$`, "m").exec(text)?.[1]);
    ok(Math.abs(getMetric("consul_snapshot_last_success_timestamp_seconds") - Date.now() / 1000) < 60);
    equal(getMetric("consul_snapshot_size_bytes"), statSync(getNewestSnapshot()).size);
  });

  it("takes a snapshot as the CronJob does: over HTTPS, through any server, with only the snapshot token", async () => {
    const token = join(directory, "snapshot-token");
    writeFileSync(token, uuid(2), { mode: 0o600 });
    for (const server of servers) {
      const env = {
        CONSUL_HTTP_ADDR: `https://${cluster.node(server).address}:${ports.https}`,
        CONSUL_CACERT: cluster.caFile,
        SNAPSHOT_SERVER: "",
      };
      match(await takeSnapshot(cluster, server, join(directory, server), { token, env }), /\.snap, raft index/);
    }
  });

  it("leaves no invalid snapshot file and does not update the metrics on failure", async () => {
    const leader = await cluster.waitForLeader();
    const before = await cluster.api(leader).get(`kv/${snapshotMetricsKey}?raw`);

    // A token without permission.
    const token = join(directory, "wrong-token");
    writeFileSync(token, uuid(1), { mode: 0o600 });
    await rejects(takeSnapshot(cluster, leader, join(directory, "failed"), { token }), /Permission denied/);

    // A snapshot that is corrupted in transit, which the inspection detects.
    const bin = join(directory, "damaging");
    mkdirSync(bin);
    const damage = 'for last; do :; done; case $2 in save) truncate -s -100 "$last" ;; esac';
    writeFileSync(join(bin, "consul"), `#!/bin/sh\n${cluster.consul} "$@" || exit 1\n${damage}\n`);
    chmodSync(join(bin, "consul"), 0o755);
    const env = { PATH: `${bin}:${process.env.PATH ?? ""}` };
    await rejects(takeSnapshot(cluster, leader, join(directory, "failed"), { env }), /Error verifying|Error reading/);

    // An upload that fails because the metadata service drops every connection.
    const metadata = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
    await once(metadata, "listening");
    const uploadEnv = { METADATA_URL: `http://127.0.0.1:${(metadata.address() as AddressInfo).port}` };
    await rejects(
      takeSnapshot(cluster, leader, join(directory, "uploads"), { env: uploadEnv, args: ["bucket", "prefix/"] }),
      /cannot upload \S+\.snap to bucket bucket/,
    ).finally(() => metadata.close());

    deepEqual(
      readdirSync(join(directory, "failed")).filter((name) => name.endsWith(".snap")),
      [],
    );
    equal(readdirSync(join(directory, "uploads")).length, 1, "the valid local snapshot must be kept");
    equal(await cluster.api(leader).get(`kv/${snapshotMetricsKey}?raw`), before);
  });

  it("restores everything after all servers lose their disks while the agents keep running", async () => {
    await takeSnapshot(cluster, await cluster.waitForLeader(), snapshots);
    const before = await fetchState(await cluster.waitForLeader());
    await Promise.all(servers.map((name) => cluster.kill(name)));
    servers.forEach((name) => cluster.wipe(name));

    const startedAt = Date.now();
    servers.forEach((name) => cluster.start(name));
    // The new servers form an empty cluster with the same gossip key, CA and tokens.
    await cluster.waitForLeader();
    await cluster.applyAcl();
    notEqual((await fetchState(await cluster.waitForLeader()).catch(() => undefined))?.keys, before.keys);

    const seconds = await restore(getNewestSnapshot(), "server-1");
    await cluster.waitUntilReady();
    await cluster.waitForCatalogSync();
    for (const name of servers) {
      await cluster.waitFor(`${name} differs`, async () => deepEqual(await fetchState(name), before));
    }
    const total = (Date.now() - startedAt) / 1000;
    console.log(`      restored in ${seconds.toFixed(1)} s, all data back ${total.toFixed(1)} s after the first start`);

    const app = cluster.api("agent-1", uuid(1));
    await cluster.waitFor("the application's token does not work", () => app.put("kv/state/orders", "1"));
    await app.put("agent/service/register", { Name: "orders", Port: 81 });
    for (const name of ["agent-1", "agent-2"]) {
      const { address } = cluster.node(name);
      const { answers } = await queryDns({ address, port: ports.dns }, "orders.service.consul");
      equal(answers.length, 1, name);
    }

    // No node is rejected for a conflicting identity, even after a restart.
    await cluster.restart("agent-2");
    await cluster.restart("server-2");
    await cluster.waitUntilReady();
  });

  it("registers the new server IDs once the old serfHealth checks are removed, with no failed lookup", async () => {
    const api = cluster.api(await cluster.waitForLeader());
    const compareNodeIds = async () => {
      const nodes = await api.get<{ Node: string; ID: string }[]>("catalog/nodes");
      const agentConfigs = await Promise.all(
        servers.map((name) => cluster.api(name).get<{ Config: { NodeID: string } }>("agent/self")),
      );
      return agentConfigs.map(({ Config }, i) => nodes.find(({ Node }) => Node === servers[i])?.ID === Config.NodeID);
    };
    deepEqual(await compareNodeIds(), [false, false, false]);

    const lookups = new LoadGenerator(10, async () => {
      equal((await cluster.api("agent-1").get<unknown[]>("health/service/consul?passing")).length, 3);
    });
    for (const Node of servers) await api.put("catalog/deregister", { Node, CheckID: "serfHealth" });
    // The leader reconciles the catalog with the gossip members once a minute.
    await cluster.waitFor(
      "the catalog still has the old IDs",
      async () => deepEqual(await compareNodeIds(), [true, true, true]),
      120,
    );

    const { failed, total, error } = await lookups.stop();
    deepEqual([failed, error], [0, ""]);
    ok(total > 10);
  });

  it("recovers from one surviving disk without a snapshot, by replicating to the empty servers", async () => {
    // The survivor must be a voter. After a start from empty disks, one server's promotion can be delayed because the
    // others learned its old node ID from the agents.
    await waitForHealthyVoters();
    await cluster.api(await cluster.waitForLeader()).put("kv/config/newest", "since the last snapshot");

    // If a restarted server becomes the leader before it has seen every agent, it deregisters their services. The
    // agents then register them again.
    const expectedServices = ["consul-members agent-1", "consul-members agent-2", "orders agent-1"];
    const before = await cluster.waitFor("some services are not registered again", async () => {
      const state = await fetchState(await cluster.waitForLeader());
      const registered = state.services.map(({ ServiceID, Node }) => `${ServiceID} ${Node}`);
      deepEqual(registered.filter((entry) => expectedServices.includes(entry)).sort(), expectedServices);
      return state;
    });

    const [survivor = "", ...lost] = [...servers].reverse();
    await Promise.all(servers.map((name) => cluster.kill(name)));
    lost.forEach((name) => cluster.wipe(name));

    const startedAt = Date.now();
    lost.forEach((name) => cluster.start(name));
    await sleep(3000); // the two empty servers must wait for the third
    await rejects(cluster.waitFor("no leader", () => fetchLeader("server-1"), 0));

    cluster.start(survivor);
    equal(await cluster.waitForLeader(), survivor);
    for (const name of servers) {
      await cluster.waitFor(`${name} differs`, async () => deepEqual(await fetchState(name), before));
    }
    const recoveredAfter = (Date.now() - startedAt) / 1000 - 3;
    await waitForHealthyVoters();
    const healthyAfter = (Date.now() - startedAt) / 1000 - 3;
    console.log(
      `      all data back ${recoveredAfter.toFixed(1)} s after the survivor's start, ` +
        `three voters after ${healthyAfter.toFixed(1)} s`,
    );
  });

  it("restores everything after all servers and agents lose their disks", async () => {
    await takeSnapshot(cluster, await cluster.waitForLeader(), snapshots);
    const before = await fetchState(await cluster.waitForLeader());
    const allNodes = cluster.nodes.map(({ name }) => name);
    await Promise.all(allNodes.map((name) => cluster.kill(name)));
    allNodes.forEach((name) => cluster.wipe(name));

    servers.forEach((name) => cluster.start(name));
    await cluster.waitForLeader();
    await restore(getNewestSnapshot(), "server-3");

    // The leader deregisters nodes that are down, with their services. Those return when the nodes do.
    const omitAgentServices = ({ services, ...rest }: typeof before) => ({
      ...rest,
      services: services.filter(({ Node }) => !Node.startsWith("agent-")),
    });
    for (const name of servers) {
      await cluster.waitFor(`${name} differs`, async () =>
        deepEqual(omitAgentServices(await fetchState(name)), omitAgentServices(before)),
      );
    }

    ["agent-1", "agent-2"].forEach((name) => cluster.start(name));
    await cluster.waitUntilReady();
    // The registration was lost with the agent's disk. The application registers again, as it does at every start.
    await cluster.waitFor("orders cannot register again", () =>
      cluster.api("agent-1", uuid(1)).put("agent/service/register", { Name: "orders", Port: 80, Tags: ["v1"] }),
    );
  });

  it("rolls back to a snapshot under load without a failed lookup", async () => {
    await cluster.waitFor("orders has no passing instance", async () => {
      equal((await cluster.api("agent-2").get<unknown[]>("health/service/orders?passing")).length, 1);
    });
    await takeSnapshot(cluster, await cluster.waitForLeader(), snapshots);
    await cluster.api("agent-1").put("kv/config/0", "a mistake");

    const resolver = new Resolver();
    const [anonymous, writer] = [cluster.api("agent-2", null), cluster.api("agent-1")];
    const { address } = cluster.node("agent-2");
    const acknowledged: { sequence: number; startedAt: number; endedAt: number }[] = [];
    const http = new LoadGenerator(20, async () => {
      equal((await anonymous.get<unknown[]>("health/service/orders?passing")).length, 1);
    });
    const dns = new LoadGenerator(20, async () =>
      equal((await resolver.addresses(address, "orders.service.consul")).length, 1),
    );
    const writes = new LoadGenerator(20, async (sequence) => {
      const startedAt = Date.now();
      await writer.put(`kv/load/${sequence}`, String(sequence));
      acknowledged.push({ sequence, startedAt, endedAt: Date.now() });
    });
    await sleep(1000);

    const seconds = await restore(getNewestSnapshot(), "server-1");
    const restoredAt = Date.now();
    const getWritesAfterRestore = () => acknowledged.filter(({ startedAt }) => startedAt > restoredAt);
    await eventually("writes have not resumed", () => ok(getWritesAfterRestore().length > 20));
    const [httpResult, dnsResult, writeResult] = await Promise.all([http.stop(), dns.stop(), writes.stop()]);
    resolver.close();

    const endTimes = acknowledged.map(({ endedAt }) => endedAt).sort((x, y) => x - y);
    const gap = Math.max(...endTimes.map((end, i) => end - (endTimes[i - 1] ?? end)));
    console.log(
      `      ${seconds.toFixed(1)} s; lookups ${httpResult.total} HTTP, ${dnsResult.total} DNS; ` +
        `${writeResult.total} writes, ${writeResult.failed} failed, longest gap ${gap} ms`,
    );
    deepEqual([httpResult.failed, httpResult.error, dnsResult.failed, dnsResult.error], [0, "", 0, ""]);
    ok(httpResult.total > 20 && dnsResult.total > 20);
    for (const { sequence } of getWritesAfterRestore()) {
      equal(await writer.get(`kv/load/${sequence}?raw`), String(sequence));
    }
    notEqual(await cluster.api("agent-1").get("kv/config/0?raw"), "a mistake");
    match(readFileSync(cluster.logFile("server-1"), "utf8"), /restore/i);
  });
});
