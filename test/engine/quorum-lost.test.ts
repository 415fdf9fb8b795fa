import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { existsSync, readdirSync, rmSync } from "fs";
import { join } from "path";
import { connectToSupervisor, Supervisor } from "../../cli/local-cluster/control";
import { assertApplicationsWork } from "../support/harness/applications";
import { eventually } from "../support/harness/health";
import type { Page } from "../support/docs/page";
import { Prod, startProd } from "../support/docs/prod";
import { requirePulumi } from "../support/engine/project";
import { reservePrefix } from "../support/local/addresses";
import { startCli, underWriteLoad } from "../support/local/local-project";
import { Defer, useCleanups } from "../support/runner/cleanup";

// Runs `recover` and its runbook against local servers. test/system/quorum-lost.test.ts runs the runbook on instances,
// and test/e2e/day-two.test.ts in pods.

describe("recover", function () {
  this.timeout(900_000);
  let prod: Prod;
  let supervisor: Supervisor;

  const name = (number: number): string => `consul-${number}`;
  const getDataDirectory = (server: number): string => join(prod.directory, name(server), "data");
  const listBackups = (server: number): string[] =>
    readdirSync(getDataDirectory(server)).filter((file) => file.startsWith("recover"));
  const listKeys = (server: number, prefix: string): Promise<string[]> =>
    eventually("the keys cannot be read", () => prod.api(name(server)).get<string[]>(`kv/${prefix}?keys&consistent`));
  const put = (server: number, key: string): Promise<unknown> =>
    eventually(`${key} cannot be written`, () => prod.api(name(server)).put(`kv/${key}`, "x"));
  const startRecover = (...args: string[]) => startCli(prod.project, "recover", "--stack", "prod", "--yes", ...args);

  async function startCluster(context: Mocha.Context, defer: Defer, servers: number): Promise<void> {
    await requirePulumi(context);
    prod = await startProd(reservePrefix(), { servers });
    defer(() => prod.stop());
    supervisor = connectToSupervisor(prod.directory, () => undefined);
  }

  async function start(...servers: number[]): Promise<void> {
    for (const server of servers) await supervisor.startNode(name(server));
  }

  async function kill(...servers: number[]): Promise<void> {
    for (const server of servers) prod.signal(name(server), "SIGKILL");
    for (const server of servers) await supervisor.stopNode(name(server));
  }

  function wipe(...servers: number[]): void {
    for (const server of servers) rmSync(getDataDirectory(server), { recursive: true });
  }

  async function waitForNoLeader(...servers: number[]): Promise<void> {
    for (const server of servers) {
      await eventually("there is a leader", async () => equal(await prod.api(name(server)).get("status/leader"), ""));
    }
  }

  function waitForVoters(server: number, count: number): Promise<void> {
    return eventually("not all servers are healthy voters", async () => {
      const health = await prod.api(name(server)).get<{ Servers: { Voter: boolean }[] }>("operator/autopilot/health");
      equal(health.Servers.filter(({ Voter }) => Voter).length, count);
    });
  }

  /** A follower may lack the last acknowledged writes, and `recover` could not keep those. */
  async function waitForReplication(server: number, key: string): Promise<void> {
    await put(server, key);
    await eventually(`${key} has not replicated`, () => prod.api(name(server)).get(`kv/${key}?stale`));
  }

  async function expectRefusal(pattern: RegExp, ...args: string[]): Promise<void> {
    const { status, stdout, stderr } = await startRecover(...args).result;
    equal(status, 2, stdout + stderr);
    match(stderr, pattern);
  }

  describe("with three servers", () => {
    const defer = useCleanups();
    let page: Page;
    let acknowledged = 0;

    before(async function () {
      await startCluster(this, defer, 3);
      page = prod.open("docs/runbooks/quorum-lost.md");
    });

    // The tests share a cluster and depend on their order.

    it("refuses while there is a leader", async () => {
      acknowledged = await underWriteLoad(prod, ["consul-1", "consul-2", "consul-3"], () =>
        eventually("it does not see the leader", () => expectRefusal(/consul-\d is the leader/, "--lost", "consul-2")),
      );
    });

    it("refuses while the others are stopped or hung", async () => {
      await waitForReplication(1, "replicated/1");
      await kill(2);
      prod.signal("consul-3", "SIGSTOP");
      await waitForNoLeader(1);

      await expectRefusal(/3 of 3 servers have their data.*\n.*consul-2 is not responding.*\n.*consul-3 is not resp/);
      await kill(3);
      deepEqual(listBackups(1), []);
    });

    it("is not needed if the stopped servers can be started", async () => {
      await page.run("consul-alicloud status", { status: 1 });
      await page.run("server restart", { placeholders: { SERVERS: "consul-2 consul-3" } });

      await waitForReplication(1, "replicated/restarted");
    });

    it("regains quorum from one survivor, and returns to full size", async () => {
      await kill(2, 3);
      wipe(2, 3);
      await waitForNoLeader(1);

      page.startOver();
      await page.run("consul-alicloud status", { status: 1 });
      await page.run("--stale");
      const startedAt = Date.now();
      await page.run("consul-alicloud recover");
      console.log(`      recovered in ${((Date.now() - startedAt) / 1000).toFixed(1)} s, with ${acknowledged} writes`);

      equal((await listKeys(1, "load/")).length, acknowledged);
      match(listBackups(1).join(), /^recover-\d{8}T\d{6}Z$/);
      await eventually("the agent cannot write", () => prod.api("node-1").put("kv/through-agent", "x"));

      await start(2, 3);
      await waitForVoters(1, 3);
      await page.run("pulumi up", { heading: "7. Return to full size" });
      await page.run("pulumi preview", { retry: true });
      await page.run("snapshot save");
      await assertApplicationsWork(prod);
      await waitForVoters(1, 3);
    });

    it("restarts reachable servers empty if they are declared lost", async () => {
      await waitForReplication(1, "replicated/2");
      await kill(2, 3);
      await waitForNoLeader(1);

      page.startOver();
      await page.run("--lost");

      await waitForVoters(1, 3);
      ok((await listKeys(2, "replicated/")).includes("replicated/2"));
      ok(existsSync(join(getDataDirectory(2), listBackups(2).join(), "raft")));
    });

    it("has run every command of the runbook", () => {
      for (const text of ["--unit all", "stack export", "aliyun", "pulumi up"]) {
        page.skip(text, "test/system/quorum-lost.test.ts runs it");
      }
      page.skip("kubectl", "test/e2e/day-two.test.ts runs it");
      page.assertComplete();
    });
  });

  describe("with five servers", () => {
    const all = [1, 2, 3, 4, 5];

    const findLeader = (server: number): Promise<number> =>
      eventually("there is no leader", async () => {
        const address = await prod.api(name(server)).get<string>("status/leader");
        const leader = all.find((number) => address === `${prod.addresses[name(number)]}:8300`);
        ok(leader);
        return leader;
      });

    async function describeLastEntry(server: number): Promise<string> {
      const { Stats } = await prod.api(name(server)).get<{ Stats: { raft: Record<string, string> } }>("agent/self");
      return `term ${Stats.raft.last_log_term}, index ${Stats.raft.last_log_index}`;
    }

    const defer = useCleanups();

    before(function () {
      return startCluster(this, defer, 5);
    });

    it("prefers a later term to a longer log, and resumes after a kill at each step", async () => {
      await waitForVoters(1, 5);
      const acknowledged = await underWriteLoad(prod, all.map(name), () => expectRefusal(/Nothing was changed/));

      // The old leader appends entries that it can no longer commit.
      const oldLeader = await findLeader(1);
      const [recent = 0, ...others] = all.filter((server) => server !== oldLeader);
      for (const server of [recent, ...others]) prod.signal(name(server), "SIGKILL");
      await Promise.allSettled(
        Array.from({ length: 200 }, (_, i) => prod.api(name(oldLeader)).put(`kv/uncommitted/${i}`, "x")),
      );
      const oldEntry = await describeLastEntry(oldLeader);
      await kill(oldLeader);

      await start(recent, ...others);
      await waitForReplication(recent, "later-term");
      await kill(...others);
      wipe(...others);
      console.log(`      the survivors' logs end at ${oldEntry}, and at ${await describeLastEntry(recent)}`);
      await start(oldLeader);
      await waitForNoLeader(recent, oldLeader);

      for (const step of ["Stop Consul", "Copy", "Write peers.json", "Start Consul", "Verify"]) {
        const run = startRecover();
        await run.waitForOutput(new RegExp(`Step \\d of \\d: ${step}`));
        process.kill(-(run.child.pid ?? NaN), "SIGKILL");
        await run.result;
      }

      // The last kill may have come too late.
      if ([recent, oldLeader].some((server) => listBackups(server).includes("recover.pending"))) {
        const { status, stdout, stderr } = await startRecover("--json").result;
        equal(status, 0, stderr);
        equal((JSON.parse(stdout) as { status: string }).status, "done");
      }

      equal((await listKeys(oldLeader, "load/")).length, acknowledged);
      for (const server of [recent, oldLeader]) {
        const api = prod.api(name(server));
        await eventually("the later term is missing", () => api.get("kv/later-term?stale"));
        await rejects(api.get("kv/uncommitted/?keys&stale"), /404/);
        ok(!listBackups(server).includes("recover.pending"));
      }

      await start(...others);
      await waitForVoters(recent, 5);
    });
  });
});
