import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { once } from "events";
import { createServer, Server } from "http";
import type { Status } from "../../cli/health/evaluate";
import { Api } from "../../cli/local-cluster/api";
import { logToStderr } from "../../cli/tools/progress";
import { eventually } from "../support/harness/health";
import { buildExample, ToolchainMissingError } from "../../hack/tools/examples";
import { buildAppRules } from "../../lib/consul/acl/applications";
import type { ExportsEntry } from "../../lib/peering/exports";
import type { Peering } from "../../lib/peering/model";
import { requirePulumi } from "../support/engine/project";
import { reservePrefix } from "../support/local/addresses";
import { httpGet, Pod, resolvePodEnv } from "../support/local/app-pod";
import { startCli } from "../support/local/local-project";
import { Region, Regions, serverNames, startRegions } from "../support/local/peers";
import { useCleanups } from "../support/runner/cleanup";
import { itWeekly } from "../support/runner/scope";

const localPrefix = reservePrefix();
const remotePrefix = reservePrefix();

describe("cluster peering between two local clusters", function () {
  this.timeout(900_000);
  const [localAddress, remoteAddress, appAddress] = [`${localPrefix}.101`, `${remotePrefix}.101`, `${localPrefix}.102`];
  const entry = { name: "prod-dr", cidrs: [`${remotePrefix}.0/24`], exportedServices: ["web"] };
  const checkSeconds = 1;
  const instances = new Map<string, Server>();
  const defer = useCleanups();
  let regions: Regions;
  let primary: Region;
  let secondary: Region;
  let probeCount = 0;

  const connect = (...options: string[]): Promise<string> =>
    regions.prod.run("peer", "connect", "prod", "prod-dr", "--yes", ...options);
  const readStatus = async (): Promise<Status> =>
    JSON.parse((await startCli(regions.prod.project, "status", "prod", "--json").result).stdout) as Status;
  const readPeering = ({ api, peerName }: Region): Promise<Peering> =>
    eventually("no peering", () => api.get<Peering>(`peering/${peerName}`));
  const write = ({ api }: Region, path: string, body: unknown): Promise<unknown> =>
    eventually(`cannot write ${path}`, () => api.put(path, body));

  async function startInstance(address: string): Promise<void> {
    const server = createServer((_, response) => response.end(address));
    instances.set(address, server);
    await once(server.listen(8080, address), "listening");
  }

  function stopInstance(address: string): void {
    instances.get(address)?.close().closeAllConnections();
  }

  function register(region: Region, name: string, address: string): Promise<unknown> {
    const Check = { HTTP: `http://${address}:8080/`, Interval: `${checkSeconds}s` };
    return write(region, "agent/service/register", { Name: name, Address: address, Port: 8080, Check });
  }

  /** @returns the seconds that it took */
  async function waitForAddresses(region: Region, name: string, expected: readonly string[]): Promise<string> {
    const startedAt = Date.now();
    await eventually(`${region.stack}: ${name}`, async () => deepEqual(await region.resolve(name), expected), 240);
    return ((Date.now() - startedAt) / 1000).toFixed(1);
  }

  /** Registers a new instance on each side, and waits until the other side has it. */
  async function assertReplicating(): Promise<void> {
    const tag = `probe-${++probeCount}`;
    for (const [from, to] of [
      [primary, secondary],
      [secondary, primary],
    ] as const) {
      await write(from, "agent/service/register", { ID: tag, Name: "web", Tags: [tag] });
      const path = `health/service/web?peer=${to.peerName}&tag=${tag}`;
      await eventually(`${to.stack} lacks ${tag}`, async () => equal((await to.api.get<[]>(path)).length, 1), 240);
      await write(from, `agent/service/deregister/${tag}`, "");
    }
  }

  async function whileDown({ supervisor }: Region, work: () => Promise<void>): Promise<void> {
    await Promise.all(serverNames.map((name) => supervisor.stopNode(name)));
    try {
      await work();
    } finally {
      for (const name of serverNames) await supervisor.startNode(name);
    }
  }

  async function createAppToken(name: string): Promise<string> {
    const rules = buildAppRules({ services: ["orders"], kv: { read: [], write: [] }, preset: "spring" });
    await write(primary, "acl/policy", { Name: name, Rules: rules.join("\n") });
    return ((await write(primary, "acl/token", { Policies: [{ Name: name }] })) as { SecretID: string }).SecretID;
  }

  async function saveSnapshot(): Promise<() => Promise<void>> {
    const url = `${regions.prod.api("consul-1").address}/v1/snapshot`;
    const headers = { "X-Consul-Token": regions.prod.readFile("management-token") };
    const request = (init: RequestInit): Promise<ArrayBuffer> =>
      eventually("snapshot", async () => {
        const response = await fetch(url, { headers, ...init });
        equal(response.status, 200);
        return response.arrayBuffer();
      });

    const body = await request({});
    return async () => void (await request({ method: "PUT", body }));
  }

  before(async function () {
    await requirePulumi(this);
    regions = await startRegions(localPrefix, remotePrefix);
    defer(() => regions.stop());
    defer(() => {
      for (const address of instances.keys()) stopInstance(address);
    });
    ({ primary, secondary } = regions);

    await Promise.all([startInstance(localAddress), startInstance(remoteAddress)]);
    await register(primary, "web", localAddress);
    await register(secondary, "web", remoteAddress);
    await register(secondary, "private", remoteAddress);
  });

  it("connects without showing the token, and shares only the exported services", async () => {
    const args = ["peer", "connect", "prod-dr", "prod", "--yes"];
    const { status, stdout, stderr } = await startCli(regions.prod.project, ...args).result;

    equal(status, 0, stdout + stderr);
    match(stdout, /^Connect prod and prod-dr\n[^]*prod-dr dials port 8503 of prod\n/);
    doesNotMatch(stdout + stderr, /eyJ/);
    await waitForAddresses(primary, "web.service.prod-dr.peer.consul", [remoteAddress]);
    await waitForAddresses(secondary, "web.service.aly-consul.peer.consul", [localAddress]);
    await waitForAddresses(primary, "failover-private.query.consul", []);
    await eventually("status", async () => {
      const expected = { name: "prod-dr", state: "ACTIVE", importedServices: 1, exportedServices: 1 };
      deepEqual((await readStatus()).peers, [expected]);
    });
  });

  it("fails over by DNS and HTTP when the last local instance dies, and returns when it does", async () => {
    const name = "failover-web.query.consul";
    await waitForAddresses(primary, name, [localAddress]);

    stopInstance(localAddress);
    const failoverSeconds = await waitForAddresses(primary, name, [remoteAddress]);
    for (const token of [undefined, await createAppToken("orders")]) {
      const api = new Api(primary.api.address, token);
      const result = await eventually("the query fails", () =>
        api.get<{ PeerName: string; Nodes: [] }>("query/failover-web/execute"),
      );
      deepEqual([result.PeerName, result.Nodes.length], ["prod-dr", 1]);
    }

    await startInstance(localAddress);
    const returnSeconds = await waitForAddresses(primary, name, [localAddress]);
    console.log(`      check every ${checkSeconds} s: failed over in ${failoverSeconds} s, back in ${returnSeconds} s`);
  });

  it("removes the last entry's peering and exports, but not those of others", async () => {
    const path = "config/exported-services/default";
    const manual = [
      { Name: "web", Consumers: [{ Peer: "partner" }] },
      { Name: "audit", Consumers: [{ Peer: "prod-dr" }] },
    ];
    const live = await eventually(path, () => primary.api.get<ExportsEntry>(path));
    await write(primary, "config", { ...live, Services: [...(live.Services ?? []), ...manual] });
    await eventually("no token", () => primary.api.request("POST", "peering/token", '{"PeerName":"partner"}'));
    await assertReplicating();

    doesNotMatch(await primary.deployPeers([]), /restarted/);

    await eventually("the peering is not removed", async () => {
      const names = (await primary.api.get<Peering[]>("peerings")).map(({ Name }) => Name);
      deepEqual([names, (await primary.api.get<ExportsEntry>(path)).Services], [["partner"], manual]);
    });
    await waitForAddresses(primary, "web.service.prod-dr.peer.consul", []);
    await waitForAddresses(primary, "failover-web.query.consul", [localAddress]);
  });

  it("connects again after the entry is restored", async () => {
    await primary.deployPeers([entry]);

    match(await connect(), /^Reconnect prod and prod-dr/);
    await assertReplicating();
  });

  it("leaves a working peering alone, and resumes after it is killed", async () => {
    const { ID } = await readPeering(primary);
    match(await connect(), /Nothing was changed/);
    equal((await readPeering(primary)).ID, ID);

    const killed = startCli(regions.prod.project, "peer", "connect", "prod", "prod-dr", "--yes", "--force");
    await killed.waitForOutput(/Step 2 of 3/);
    process.kill(-(killed.child.pid ?? NaN), "SIGKILL");
    await killed.result;

    await connect();
    await assertReplicating();
  });

  it("is repaired by its runbook", async () => {
    const page = regions.prod.open("docs/runbooks/peering-unhealthy.md");
    const restore = await saveSnapshot();

    await whileDown(secondary, async () => {
      await page.run("consul-alicloud status", { status: 1, retry: true });
      stopInstance(localAddress);
      await waitForAddresses(primary, "failover-web.query.consul", [remoteAddress]);

      await page.run("failover' false");
      await waitForAddresses(primary, "failover-web.query.consul", []);
      await startInstance(localAddress);
      await waitForAddresses(primary, "failover-web.query.consul", [localAddress]);
    });
    await page.run("failover' true");

    // The snapshot then has a peering that the other side no longer knows.
    await connect("--force");
    await restore();
    page.startOver();
    await page.run("peer connect");
    await assertReplicating();

    const restoreWithSamePeering = await saveSnapshot();
    await restoreWithSamePeering();
    await page.run("pulumi up");
    await page.run("--force");
    await page.run("consul-alicloud status", { retry: true });
    page.assertComplete();
    await assertReplicating();
  });

  it("lets the Spring example call the peer's instance until a local one returns", async function () {
    const jar = await buildExample("spring-app", logToStderr).catch((error: unknown) => {
      if (error instanceof ToolchainMissingError) this.skip();
      throw error;
    });
    await secondary.deployPeers([{ name: "aly-consul", exportedServices: ["web", "payments"] }]);
    await register(secondary, "payments", remoteAddress);

    const env = resolvePodEnv({ node: primary.agentAddress, pod: appAddress, token: await createAppToken("spring") });
    const pod = new Pod(["java", "-XX:TieredStopAtLevel=1", "-jar", jar], { ...env, CONSUL_FAILOVER: "true" });
    const waitForResponse = (path: string, body: string): Promise<void> =>
      eventually(path, async () => deepEqual(await httpGet(appAddress, path), { status: 200, body }, pod.logs), 240);

    try {
      await waitForResponse("/payments", remoteAddress);
      await waitForResponse("/find/private", "[]");
      await register(primary, "payments", localAddress);
      await waitForResponse("/payments", localAddress);
    } finally {
      await pod.stop("SIGKILL");
    }
  });

  for (const [stack, test] of [
    ["prod", it],
    ["prod-dr", itWeekly],
  ] as const) {
    test(`survives a CA rotation and then a rolling restart of ${stack}`, async () => {
      const { ID } = await readPeering(primary);

      await regions.prod.run("rotate", "ca", "--stack", stack, "--yes");
      await assertReplicating();

      await regions.prod.run("server", "restart", "--stack", stack, "--yes");
      const startedAt = Date.now();
      await assertReplicating();

      console.log(`      replicating ${((Date.now() - startedAt) / 1000).toFixed(1)} s after the last restart`);
      equal((await readPeering(primary)).ID, ID);
    });
  }

  it("resumes exports after a restore when the leader restarts", async () => {
    await register(primary, "billing", localAddress);
    await (
      await saveSnapshot()
    )();
    await primary.deployPeers([{ ...entry, exportedServices: ["web", "billing"] }]);

    // An election also ends the stall.
    const plan = await connect("--dry-run");
    const isStalled = (await secondary.resolve("billing.service.aly-consul.peer.consul")).length === 0;
    if (isStalled) match(plan, /outdated: billing from prod/);

    await regions.prod.run("server", "restart", (await readStatus()).leader ?? "", "--stack", "prod", "--yes");
    await waitForAddresses(secondary, "billing.service.aly-consul.peer.consul", [localAddress]);
  });

  it("deploys the dialing stack while the accepting one is down", async () => {
    await whileDown(primary, async () => {
      const progress = await secondary.deployPeers([{ name: "aly-consul", exportedServices: ["web", "private"] }]);
      match(progress, /updated the exported services/);
    });

    await waitForAddresses(primary, "private.service.prod-dr.peer.consul", [remoteAddress]);
  });

  it("removes everything if the whole setting is removed, while the peer is down", async () => {
    await whileDown(primary, async () => {
      match(await secondary.deployPeers(undefined), /removed the peering with aly-consul/);
    });

    await eventually("something is left", async () => {
      for (const path of ["peerings", "query", "config/exported-services"]) {
        deepEqual(await secondary.api.get(path), [], path);
      }
      ok(!(await secondary.api.get<string[]>("kv/?keys").catch(() => [""])).includes("consul-peers/managed"));
    });
  });
});
