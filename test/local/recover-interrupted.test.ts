import { deepEqual, equal, match, ok } from "assert/strict";
import { readdirSync, renameSync, rmSync } from "fs";
import { join } from "path";
import { connectToSupervisor, Supervisor } from "../../cli/local-cluster/control";
import { eventually } from "../support/harness/health";
import { CliResult, LocalProject, startCli, startLocalProject } from "../support/local/local-project";
import { useCleanups } from "../support/runner/cleanup";
import { itBeforeRelease } from "../support/runner/scope";

const survivor = "server-1";
const lost = ["server-2", "server-3"];
const servers = [survivor, ...lost];
const recover = ["recover", "--yes", ...lost.flatMap((name) => ["--lost", name])];

describe("recover, interrupted and resumed after the lost servers have returned and taken writes", function () {
  this.timeout(600_000);
  let local: LocalProject;
  let supervisor: Supervisor;
  const defer = useCleanups();

  const getPath = (...parts: string[]): string => join(local.project.workDir, ".local/cluster-local", ...parts);
  const start = (...args: string[]) => startCli(local.project, ...args, "--stack", "local");

  before(async () => {
    // Consul's default, as on ECS.
    const extraConfig = "    extraConfig: { raft_snapshot_threshold: 16384 }\n";
    const editStackFile = (text: string) => text.replace("  consul:servers:\n", `$&${extraConfig}`);

    local = await startLocalProject({ agents: 1, editStackFile });
    defer(() => local.stop());
    supervisor = connectToSupervisor(getPath(), () => undefined);
  });

  async function loseServers(): Promise<void> {
    for (const name of lost) {
      await supervisor.stopNode(name);
      renameSync(getPath(name, "data"), getPath(name, "lost-disk"));
    }
    await eventually("there is a leader", async () => equal(await local.api(survivor).get("status/leader"), ""));
  }

  async function returnServers(): Promise<void> {
    for (const name of lost) {
      rmSync(getPath(name, "data"), { recursive: true, force: true });
      renameSync(getPath(name, "lost-disk"), getPath(name, "data"));
      await supervisor.startNode(name);
    }
  }

  /** @returns the keys, all of which Consul has acknowledged */
  async function writeKeys(prefix: string): Promise<string[]> {
    const keys = Array.from({ length: 10 }, (_, i) => `${prefix}/${i}`);
    for (const key of keys) await eventually("a write fails", () => local.api("server-2").put(`kv/${key}`, "x"), 120);
    return keys;
  }

  /** Runs `recover` again, and the repair that it names. */
  async function resume(): Promise<CliResult> {
    const result = await start(...recover).result;
    const repair = /`npm run server -- (replace \S+) --stack local`/.exec(result.stderr)?.[1];
    if (repair === undefined) return result;

    equal(result.status, 2);
    await local.run("server", ...repair.split(" "), "--yes", "--stack", "local");
    await local.run(...recover, "--stack", "local");
    return result;
  }

  async function expectOneCluster(prefix: string, keys: readonly string[]): Promise<void> {
    for (const node of ["agent-1", ...servers]) {
      const read = async () => deepEqual(await local.api(node).get(`kv/${prefix}/?keys&stale`), keys);
      await eventually(`${node} lacks acknowledged keys`, read);
    }
    await eventually("the cluster is not healthy", () => local.run("status", "--stack", "local"), 120);
    for (const name of servers) equal((await local.api(name).get<string[]>("status/peers")).length, servers.length);

    const backups = /^recover-\d/;
    const files = readdirSync(getPath(survivor, "data")).filter((file) => !backups.test(file));
    deepEqual(
      files.filter((file) => file.startsWith("recover")),
      [],
    );
  }

  const table = [
    { step: 3, define: it, outcome: /^Quorum has returned in local without being forced/m },
    { step: 5, define: it, outcome: /server-\d is the leader, but .* gave server-1 a Raft configuration of its own/ },
    { step: 1, define: itBeforeRelease },
    { step: 2, define: itBeforeRelease },
    { step: 4, define: itBeforeRelease },
    { step: 6, define: itBeforeRelease },
  ];

  for (const { step, define, outcome } of table) {
    define(`keeps every write after Ctrl-C in step ${step}`, async () => {
      await loseServers();
      const command = start(...recover);
      await command.waitForOutput(new RegExp(`Step ${step} of`));
      command.child.kill("SIGINT");
      equal((await command.result).status, 130);

      // A survivor that has started would compete with the returned servers, whatever the command does next.
      await supervisor.stopNode(survivor);
      await returnServers();
      const keys = await writeKeys(`step-${step}`);

      const { stdout, stderr } = await resume();
      if (stderr.includes("quorum is not lost")) {
        await local.run("server", "restart", survivor, "--yes", "--stack", "local");
      }

      await expectOneCluster(`step-${step}`, keys);
      ok(!stdout.includes("Quorum is restored"), stdout);
      if (outcome !== undefined) match(stdout + stderr, outcome);
    });
  }

  itBeforeRelease("does not force quorum if the lost servers return during the replay", async () => {
    await loseServers();
    const command = start(...recover);
    await command.waitForOutput(/Step 3 of/);

    command.child.kill("SIGSTOP");
    const keys = await returnServers()
      .then(() => writeKeys("replay"))
      .finally(() => command.child.kill("SIGCONT"));

    match((await command.result).stderr, /Quorum was not forced/);
    await resume();
    await expectOneCluster("replay", keys);
  });

  // Either side can overwrite the other's log before the command runs again, so this test comes last.
  itBeforeRelease("reports no success if a survivor that was cut off lacks the returned servers' writes", async () => {
    await loseServers();
    const command = start(...recover);
    await command.waitForOutput(/Step 5 of/);
    command.child.kill("SIGINT");
    await command.result;

    const { nodes } = JSON.parse(local.readFile("run.json")) as { nodes: Record<string, { pid: number }> };
    const pid = nodes[survivor]?.pid ?? NaN;
    process.kill(pid, "SIGSTOP");
    const keys = await returnServers()
      .then(() => writeKeys("cut-off"))
      .finally(() => process.kill(pid, "SIGCONT"));

    const { status, stderr } = await resume();

    if (status === 0 || stderr.includes("replace")) await expectOneCluster("cut-off", keys);
    else match(stderr, /quorum-lost\.md/);
  });
});
