import { deepEqual, equal, match, notDeepEqual, notEqual, ok, rejects } from "assert/strict";
import { X509Certificate } from "crypto";
import { readFileSync, writeFileSync } from "fs";
import { Api } from "../../cli/local-cluster/api";
import { eventually } from "../../hack/harness/health";
import { LocalProject, startCli, startLocalProject, underWriteLoad } from "../support/local/local-project";
import { itInFullRun } from "../support/scope";

const agents = ["agent-1", "agent-2", "agent-3"];

describe("rotate, on a local cluster", function () {
  this.timeout(900_000);
  let local: LocalProject;

  before(async () => (local = await startLocalProject("127.187.0")));
  after(() => (local as LocalProject | undefined)?.stop());

  const readStackFile = (): string => readFileSync(local.project.stackFile, "utf8");
  const start = (...args: string[]) => startCli(local.project, "rotate", ...args, "--stack", "local");
  const rotate = (...args: string[]): Promise<string> => local.run("rotate", ...args, "--stack", "local");

  function listGossipKeys(): Promise<string[]> {
    return eventually("the keyring cannot be read", async () => {
      const rings = await local.api("server-1").get<{ Keys: object }[]>("operator/keyring");
      return [...new Set(rings.flatMap(({ Keys }) => Object.keys(Keys)))];
    });
  }

  function readAgentToken(): string {
    const secrets = JSON.parse(local.readFile("agent-1/secrets/secrets.json")) as {
      acl: { tokens: { agent: string } };
    };
    return secrets.acl.tokens.agent;
  }

  const readOwnToken = (token: string) =>
    new Api(local.api("server-1").address, token).get("acl/token/self?consistent");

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
    const [before, oldKeys] = [readStackFile(), await listGossipKeys()];

    const writes = await underWriteLoad(local, agents, async () => {
      await killAt(1, "gossip");
      // A resumed run repeats the interrupted phase as its first step.
      await killAt(2, "gossip");
      await rotate("gossip", "--step");
      match(await rotate("gossip", "--yes"), /^Resume the rotation of the gossip key of local, to generation 2/);
    });

    const keys = await listGossipKeys();
    equal(keys.length, 1);
    notDeepEqual(keys, oldKeys);
    equal(readStackFile(), `${before}  consul:gossip: { generation: 2 }\n`);
    console.log(`      ${writes} acknowledged writes, none lost`);
  });

  it("revokes the old agent token", async () => {
    const oldToken = readAgentToken();

    await underWriteLoad(local, agents, () => rotate("agent-token", "--yes"));

    notEqual(readAgentToken(), oldToken);
    await eventually("the new token does not work", () => readOwnToken(readAgentToken()));
    await eventually("the old token works", () => rejects(readOwnToken(oldToken), /ACL not found/));
  });

  itInFullRun("replaces the CA while a server is down, and finishes its step on Ctrl-C", async () => {
    const { nodes } = JSON.parse(local.readFile("run.json")) as { nodes: Record<string, { pid: number }> };
    process.kill(nodes["server-3"]?.pid ?? NaN, "SIGKILL");

    await underWriteLoad(local, agents, async () => {
      const interrupted = start("ca", "--yes");
      await interrupted.waitForOutput(/Step 1 of 3/);
      interrupted.child.kill("SIGINT");
      equal((await interrupted.result).status, 130);

      await rotate("ca", "--yes");
    });

    const ca = new X509Certificate(local.readFile("ca.pem"));
    match(ca.subject, /Consul CA 2/);
    ok(new X509Certificate(local.readFile("server-1/secrets/server.pem")).verify(ca.publicKey));
  });
});
