import { deepEqual, equal, match, notEqual, ok } from "assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { readRunState } from "../../cli/local-cluster/cluster-directory";
import { connectToSupervisor } from "../../cli/local-cluster/control";
import { useCleanups } from "../support/runner/cleanup";
import { assertApplicationsWork } from "../support/harness/applications";
import { eventually } from "../support/harness/health";
import { Prod, startProd } from "../support/docs/prod";
import { reservePrefix } from "../support/local/addresses";
import { CliResult, killCliAt, startCli, underWriteLoad } from "../support/local/local-project";
import { itWeekly } from "../support/runner/scope";

const prefix = reservePrefix();

interface Peer {
  readonly ID: string;
  readonly Node: string;
  readonly Address: string;
  readonly Voter: boolean;
}

/** Which of these is printed first depends on how soon the peers notice that the server has stopped. */
const afterStop = /is still seen as alive|has not left yet/;

describe("server, on a local cluster under write load", function () {
  this.timeout(900_000);
  let prod: Prod;

  const toArgs = (args: readonly string[]): string[] => ["server", ...args, "--stack", "prod", "--yes"];
  const run = (...args: string[]): Promise<CliResult> => startCli(prod.project, ...toArgs(args)).result;
  const expectSuccess = (...args: string[]): Promise<string> => prod.run(...toArgs(args));
  const killAt = (progress: RegExp, ...args: string[]): Promise<void> =>
    killCliAt(prod.project, progress, ...toArgs(args));
  const readPids = () => (JSON.parse(prod.readFile("run.json")) as { nodes: Record<string, { pid: number }> }).nodes;

  async function listVoters(): Promise<Peer[]> {
    const { Servers } = await eventually("no leader", () =>
      prod.api("node-1").get<{ Servers: Peer[] }>("operator/raft/configuration"),
    );
    ok(Servers.every(({ Voter }) => Voter));
    return Servers.sort((a, b) => a.Node.localeCompare(b.Node));
  }

  async function underLoad(work: () => Promise<unknown>): Promise<void> {
    console.log(`      ${await underWriteLoad(prod, ["node-1"], work)} acknowledged writes, none lost`);
  }

  async function killServer(name: string): Promise<void> {
    prod.signal(name, "SIGKILL");
    await eventually(`${name} is running`, () => {
      equal(readRunState(prod.directory)?.nodes.has(name), false);
      return Promise.resolve();
    });
  }

  describe("of three servers", () => {
    const defer = useCleanups();
    before(async function () {
      this.timeout(1_800_000); // Consul may have to be built first
      prod = await startProd(reservePrefix());
      defer(() => prod.stop());
    });

    it("rejects requests that cannot work", async () => {
      const cases: [RegExp, ...string[]][] = [
        [/unknown server "consul-9"\. The servers are consul-1, /, "restart", "consul-9"],
        [/--reboot is for servers on ECS, but these are local processes/, "restart", "--reboot"],
        [/prod has 3 servers/, "remove", "consul-2", "consul-3"],
        [/unknown server "consul-4"/, "remove", "consul-4", "consul-5"],
        [/servers\.nodes\[1\]\.address/, "replace", "consul-2", "--address", "10.0.0.1"],
      ];

      for (const [message, ...args] of cases) {
        const { status, stderr } = await run(...args);
        match(stderr, message);
        equal(status, 2);
      }
    });

    it("restarts all servers, although one hangs and the command is killed", async () => {
      const before = readPids();
      prod.signal("consul-3", "SIGSTOP");
      await eventually("consul-3 is alive", async () => {
        const members = await prod.api("consul-1").get<{ Name: string; Status: number }[]>("agent/members");
        notEqual(members.find(({ Name }) => Name === "consul-3")?.Status, 1);
        await prod.api("consul-1").put("kv/leader", "elected");
      });

      await underLoad(async () => {
        await killAt(/Step 2 of 3/, "restart");
        await expectSuccess("restart");
      });

      for (const { Node } of await listVoters()) notEqual(readPids()[Node]?.pid, before[Node]?.pid);
    });

    it("stops no server while another is down, and starts that one as in its runbook", async () => {
      const page = prod.open("docs/runbooks/server-down.md");
      await killServer("consul-2");
      const before = readPids();

      await underLoad(async () => {
        for (const action of ["restart", "replace"]) {
          const { status, stderr } = await run(action, "consul-3");
          match(stderr, new RegExp(`cannot ${action} consul-3:\n {2}consul-2 has exited`));
          equal(status, 1);
        }
        deepEqual(readPids(), before);

        await page.run("consul-alicloud status", { status: 1, retry: true });
        await page.run("consul-alicloud logs");
        await page.run("server restart");
        await page.run("consul-alicloud status", { retry: true });
        await page.run("autopilot state", { retry: true });
      });

      page.skip("pulumi up --refresh", "needs ECS: see test/engine/server.test.ts");
      page.skip("--zone", "needs ECS: see test/engine/server.test.ts");
      page.assertComplete();
    });

    it("replaces a server with corrupt data as in its runbook, although it is killed at each step", async () => {
      const page = prod.open("docs/runbooks/corrupt-data.md");
      const data = join(prod.directory, "consul-2/data");
      const [, old] = await listVoters();
      const corrupt = "corrupt\n".repeat(8192);

      await killServer("consul-2");
      writeFileSync(join(data, "raft/raft.db"), corrupt);
      equal((await run("restart", "consul-2")).status, 1);

      await underLoad(async () => {
        await page.run("consul-alicloud logs");
        await page.run("consul-alicloud status", { status: 1, retry: true });
        for (const step of [/Step 1 of 3/, /Step 2 of 3/]) await killAt(step, "replace", "consul-2");
        await page.run("server replace");
        await page.run("consul-alicloud status", { retry: true });
      });
      page.assertComplete();

      const [copy = "", ...others] = readdirSync(data).filter((name) => name.startsWith("replaced-"));
      deepEqual([readFileSync(join(data, copy, "raft/raft.db"), "utf8"), others], [corrupt, []]);
      notEqual((await listVoters())[1]?.ID, old?.ID);
      match(readdirSync(join(prod.directory, "snapshots/on-demand")).join(), /consul-[13]\.safety\.snap/);
      await assertApplicationsWork(prod);
    });

    it("replaces a server that has just joined again with its old data, as after a reboot between two runs", async () => {
      const api = prod.api("consul-1");
      const supervisor = connectToSupervisor(prod.directory, () => undefined);
      const [, , old] = await listVoters();
      const autopilot = await api.get<object>("operator/autopilot/configuration");

      await api.put("operator/autopilot/configuration", { ...autopilot, ServerStabilizationTime: "1h" });
      await supervisor.stopNode("consul-3");
      await eventually("consul-3 is a peer", async () => {
        const members = await api.get<{ Name: string; Status: number }[]>("agent/members");
        notEqual(members.find(({ Name }) => Name === "consul-3")?.Status, 1);
        await api.delete(`operator/raft/peer?id=${old?.ID}`).catch(() => undefined);
        equal((await listVoters()).length, 2);
      });
      await supervisor.startNode("consul-3");
      await eventually("consul-3 is not a healthy non-voter", async () => {
        const { Servers } = await api.get<{ Servers: (Peer & { Healthy: boolean })[] }>("operator/autopilot/health");
        ok(Servers.some(({ ID, Healthy, Voter }) => ID === old?.ID && Healthy && !Voter));
      });

      const command = startCli(prod.project, ...toArgs(["replace", "consul-3"]));
      await command.waitForOutput(/Step \d of \d: Start/);
      await api.put("operator/autopilot/configuration", autopilot);

      match((await command.result).stdout, /Replaced consul-3/);
      notEqual((await listVoters())[2]?.ID, old?.ID);
    });

    itWeekly("replaces the leader, although it is killed after the stop and after the start", async () => {
      const leader = await eventually("no leader", async () => {
        const address = await prod.api("node-1").get<string>("status/leader");
        const peer = (await listVoters()).find(({ Address }) => Address === address);
        ok(peer);
        return peer;
      });

      await underLoad(async () => {
        for (const step of [afterStop, /servers: waiting/]) await killAt(step, "replace", leader.Node);
        await expectSuccess("replace", leader.Node);
      });

      const voters = await listVoters();
      deepEqual([voters.length, voters.some(({ ID }) => ID === leader.ID)], [3, false]);
    });
  });

  describe("of five servers", () => {
    const defer = useCleanups();
    before(async () => {
      prod = await startProd(prefix, { servers: 5 });
      defer(() => prod.stop());
    });

    it("removes a healthy and a dead server, although it is killed at each step", async () => {
      await killServer("consul-5");

      const blocked = await run("remove", "consul-2", "consul-4");
      match(blocked.stderr, /cannot remove consul-2 and consul-4:\n {2}consul-5 has exited/);

      await underLoad(async () => {
        for (const step of [/Step 2 of 3/, afterStop, /prod: consul-1: reloaded/]) {
          await killAt(step, "remove", "consul-2", "consul-5");
        }
        match(await expectSuccess("remove", "consul-2", "consul-5"), /^Resume the removal/);
      });

      deepEqual(
        (await listVoters()).map(({ Node }) => Node),
        ["consul-1", "consul-3", "consul-4"],
      );
      equal((await prod.api("node-1").get<{ MinQuorum: number }>("operator/autopilot/configuration")).MinQuorum, 3);
    });

    it("moves a server, although it is killed at each step", async () => {
      const args = ["replace", "consul-3", "--address", `${prefix}.33`];
      const stackFile = readFileSync(prod.project.stackFile, "utf8");

      await underLoad(async () => {
        for (const step of [afterStop, /prod: consul-1: reloaded/, /Step 2 of 2/]) await killAt(step, ...args);
        await expectSuccess(...args);
      });

      equal((await listVoters()).find(({ Node }) => Node === "consul-3")?.Address, `${prefix}.33:8300`);
      equal(readFileSync(prod.project.stackFile, "utf8"), stackFile.replace(`${prefix}.13`, `"${prefix}.33"`));
    });
  });
});
