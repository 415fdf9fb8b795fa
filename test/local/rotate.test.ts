import { deepEqual, equal, fail, match, notDeepEqual, ok, rejects } from "assert/strict";
import { X509Certificate } from "crypto";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { Api } from "../../cli/local-cluster/api";
import { connectToSupervisor } from "../../cli/local-cluster/control";
import { useCleanups } from "../support/runner/cleanup";
import { eventually } from "../support/harness/health";
import { listGossipKeys } from "../support/harness/trust";
import { LocalProject, startCli, startLocalProject, underWriteLoad } from "../support/local/local-project";
import { itBeforeRelease, itWeekly } from "../support/runner/scope";

interface AutopilotHealth {
  readonly Servers: readonly { Name: string; Healthy: boolean; Voter: boolean; Leader: boolean }[];
}

const agents = ["agent-1", "agent-2", "agent-3"];

describe("rotate, on a local cluster", function () {
  this.timeout(900_000);
  let local: LocalProject;
  const defer = useCleanups();

  before(async () => {
    local = await startLocalProject();
    defer(() => local.stop());
  });

  const readStackFile = (): string => readFileSync(local.project.stackFile, "utf8");
  const start = (...args: string[]) => startCli(local.project, "rotate", ...args, "--stack", "local");
  const rotate = (...args: string[]): Promise<string> => local.run("rotate", ...args, "--stack", "local");

  function readAgentToken(): string {
    const secrets = JSON.parse(local.readFile("agent-1/secrets/secrets.json")) as {
      acl: { tokens: { agent: string } };
    };
    return secrets.acl.tokens.agent;
  }

  const readOwnToken = (token: string) =>
    new Api(local.api("server-1").address, token).get("acl/token/self?consistent");

  const connect = () => connectToSupervisor(join(local.project.workDir, ".local/cluster-local"), () => undefined);
  const readManagementToken = (): string => local.readFile("management-token");
  const writeWith = (token: string, server = "server-1") => new Api(local.api(server).address, token).put("kv/a", "1");

  async function expectRevoked(oldToken: string, server?: string): Promise<void> {
    await eventually("the new token does not work", () => writeWith(readManagementToken(), server));
    await eventually("the old token works", () => rejects(writeWith(oldToken, server), /Permission denied/));
  }

  async function killAt(step: number, credential: string): Promise<void> {
    const command = start(credential, "--yes");
    await command.waitForOutput(new RegExp(`Step ${step} of [^]*local: `));
    command.child.kill("SIGKILL");
    await command.result;
  }

  it("shows the plan, and changes nothing with --dry-run or without --yes", async () => {
    const before = readStackFile();

    const plan = JSON.parse(await rotate("gossip", "--dry-run", "--json")) as { steps: { actions: string[] }[] };
    const { status, stderr } = await start("gossip").result;

    deepEqual(plan.steps[0]?.actions, ["Pulumi.local.yaml: set gossip.alsoAccepted to [2]", "deploy local"]);
    equal(status, 2);
    match(stderr, /Pass --yes/);
    equal(readStackFile(), before);
  });

  it("does not deploy an unrelated change", async () => {
    const before = readStackFile();
    writeFileSync(local.project.stackFile, `${before}  consul:logLevel: debug\n`);

    const { status, stderr } = await start("gossip", "--yes").result;
    writeFileSync(local.project.stackFile, before);

    equal(status, 2);
    match(stderr, /local has changes that are not deployed/);
  });

  it("replaces the gossip key under load, although it is killed in each phase", async () => {
    const [before, oldKeys] = [readStackFile(), await listGossipKeys(local)];

    const writes = await underWriteLoad(local, agents, async () => {
      await killAt(1, "gossip");
      // A resumed run repeats the interrupted phase as its first step.
      await killAt(2, "gossip");
      await rotate("gossip", "--step");
      match(await rotate("gossip", "--yes"), /^Resume the rotation of the gossip key of local, to generation 2/);
    });

    const keys = await listGossipKeys(local);
    equal(keys.length, 1);
    notDeepEqual(keys, oldKeys);
    equal(readStackFile(), `${before}  consul:gossip: { generation: 2 }\n`);
    console.log(`      ${writes} acknowledged writes, none lost`);
  });

  it("keeps the old agent token while a stopped agent needs it", async () => {
    const oldToken = readAgentToken();
    await connect().stopNode("agent-3");

    const { status, stderr } = await start("agent-token", "--yes").result;

    equal(status, 1);
    match(stderr, /these nodes still use an old gossip key, token or CA: agent-3/);
    await readOwnToken(oldToken);

    await connect().startNode("agent-3");
    match(await rotate("agent-token", "--yes"), /^Resume /);
    await eventually("the old token works", () => rejects(readOwnToken(oldToken), /ACL not found/));
  });

  it("revokes the old management token, which neither an election nor a restore brings back", async () => {
    const oldToken = readManagementToken();
    await local.run("snapshot", "save", "--stack", "local");

    await underWriteLoad(local, agents, async () => {
      await killAt(1, "management-token");
      await rotate("management-token", "--step");
      await eventually("the old token is revoked too early", () => writeWith(oldToken));
      match(await rotate("management-token", "--yes"), /^Resume the rotation of the management token of local/);
    });
    await expectRevoked(oldToken);

    // Every server was started with the old token. A restore initializes the leader again, as an election does.
    await local.run("snapshot", "restore", "latest", "--restore-deleted-acls", "--yes", "--stack", "local");
    await expectRevoked(oldToken);
    match(readStackFile(), /consul:tokens: {.* managementGeneration: 2 }\n/);
  });

  itBeforeRelease("revokes the old management token again after Consul's own restore", async () => {
    const oldToken = readManagementToken();
    // A follower's connection to the leader can be reset (docs/contributing/assumptions/consul.md).
    const request = async (init: RequestInit) => {
      const [leader] = (await local.api("server-1").get<string>("status/leader")).split(":");
      const headers = { "X-Consul-Token": readManagementToken() };
      return fetch(`http://${leader}:8500/v1/snapshot`, { ...init, headers });
    };
    const snapshot = await (await request({})).arrayBuffer();
    await rotate("management-token", "--yes");

    equal((await request({ method: "PUT", body: snapshot })).status, 200);
    await eventually("the snapshot lacks the old token", () => writeWith(oldToken));
    await connect().up();

    await expectRevoked(oldToken);
  });

  itBeforeRelease("rejects a management token that has been revoked", async () => {
    const before = readStackFile();
    writeFileSync(local.project.stackFile, before.replace(/managementGeneration: \d+/, "managementGeneration: 1"));

    await rejects(connect().up(), /older than the deployment.* set tokens.managementGeneration to /);

    writeFileSync(local.project.stackFile, before);
    await connect().up();
  });

  itBeforeRelease("rejects a CA that no node trusts yet", async () => {
    const before = readStackFile();
    writeFileSync(local.project.stackFile, `${before}  consul:certificates: { caGeneration: 2 }\n`);

    await rejects(connect().up(), /no node trusts CA generation 2 yet/);

    writeFileSync(local.project.stackFile, before);
  });

  describe("while a server is down", () => {
    /** Kills the command in every phase, and then lets it finish. */
    async function rotateWithKills(credential: string, phaseCount: number): Promise<void> {
      await connect().stopNode("server-3");

      await underWriteLoad(local, agents, async () => {
        if (phaseCount > 1) await killAt(1, credential);
        // The supervisor finishes an update whose command is killed, which in the last phase leaves nothing to resume.
        await rotate(credential, "--step");
        match(await rotate(credential, "--yes"), /^Resume /);
      });
      equal(await connect().hasChanges(), false);
    }

    itWeekly("replaces the agent token", async () => {
      const oldToken = readAgentToken();

      await rotateWithKills("agent-token", 1);

      await eventually("the old token works", () => rejects(readOwnToken(oldToken), /ACL not found/));
    });

    itBeforeRelease("replaces the CA, and finishes its step on Ctrl-C", async () => {
      await connect().stopNode("server-3");
      const interrupted = start("ca", "--yes");
      await interrupted.waitForOutput(/Step 1 of 3/);
      interrupted.child.kill("SIGINT");
      equal((await interrupted.result).status, 130);

      await underWriteLoad(local, agents, async () => {
        await killAt(2, "ca");
        await rotate("ca", "--step");
        await rotate("ca", "--yes");
      });

      const ca = new X509Certificate(local.readFile("ca.pem"));
      match(ca.subject, /Consul CA 2/);
      ok(new X509Certificate(local.readFile("server-1/secrets/server.pem")).verify(ca.publicKey));
    });

    itBeforeRelease("replaces the management token, which stays revoked when the leader changes", async () => {
      const oldToken = readManagementToken();
      await rotateWithKills("management-token", 2);

      await connect().startNode("server-3");
      const leader = await eventually("server-3 has not rejoined", async () => {
        const { Servers } = await local.api("server-3").get<AutopilotHealth>("operator/autopilot/health");
        equal(Servers.filter(({ Healthy, Voter }) => Healthy && Voter).length, 3);
        return Servers.find(({ Leader }) => Leader)?.Name ?? fail("there is no leader");
      });
      await connect().stopNode(leader);

      await expectRevoked(oldToken, leader === "server-1" ? "server-2" : "server-1");
    });
  });
});
