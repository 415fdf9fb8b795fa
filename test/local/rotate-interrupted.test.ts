import { deepEqual, doesNotMatch, equal, match, notDeepEqual, ok, rejects } from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { Api } from "../../cli/local-cluster/api";
import { connectToSupervisor } from "../../cli/local-cluster/control";
import { eventually } from "../support/harness/health";
import { listGossipKeys } from "../support/harness/trust";
import { LocalProject, startCli, startLocalProject } from "../support/local/local-project";
import { useCleanups } from "../support/runner/cleanup";
import { itBeforeRelease } from "../support/runner/scope";

/** Records a credential. @returns a check that it no longer works */
type Witness = () => Promise<() => Promise<unknown>>;

describe("each rotation, killed in every step and resumed", function () {
  this.timeout(1_800_000);
  let local: LocalProject;
  /** The token of an application outside Kubernetes. It changes only when the command says so. */
  let appToken: string;
  const defer = useCleanups();

  const start = (...args: string[]) => startCli(local.project, ...args, "--stack", "local");
  const readStackFile = (): string => readFileSync(local.project.stackFile, "utf8");
  const withToken = (token: string): Api => new Api(local.api("agent-1").address, token);
  const readAppToken = async (): Promise<string> =>
    (await local.run("secret", "appTokens.orders", "--stack", "local")).trim();

  before(async () => {
    const apps = "  consul:apps:\n    - { name: orders, kv: { write: [orders/] } }\n";
    local = await startLocalProject({ agents: 1, editStackFile: (text) => text + apps });
    defer(() => local.stop());
    appToken = await readAppToken();
  });

  function watchToken(read: () => string, path: string): Witness {
    return () => {
      const api = new Api(local.api("server-1").address, read());
      return Promise.resolve(() => rejects(api.get(`${path}?consistent`), /ACL not found|Permission denied/));
    };
  }

  function readAgentToken(): string {
    const secrets = local.readFile("agent-1/secrets/secrets.json");
    return (JSON.parse(secrets) as { acl: { tokens: { agent: string } } }).acl.tokens.agent;
  }

  const witnesses = {
    app: watchToken(() => appToken, "acl/token/self"),
    agent: watchToken(readAgentToken, "acl/token/self"),
    management: watchToken(() => local.readFile("management-token"), "acl/tokens"),
    gossip: async () => {
      const [old] = await listGossipKeys(local);
      return async () => ok(!(await listGossipKeys(local)).includes(old ?? ""));
    },
    ca: () => {
      const old = local.readFile("ca.pem").trim();
      return Promise.resolve(() => {
        ok(!local.readFile("ca.pem").includes(old));
        return Promise.resolve();
      });
    },
  } satisfies Record<string, Witness>;

  async function expectApplicationWorks(): Promise<void> {
    // An agent caches a token that the servers have revoked.
    const api = new Api(local.api("server-1").address, appToken);
    await eventually("the token is revoked", () => api.get("acl/token/self?consistent"), 10);
    await eventually("the application cannot write", () => withToken(appToken).put("kv/orders/a", "x"));
  }

  /** Kills the command once a step has edited the stack file, and then deploys that file as it is. */
  async function killAfterEdit(args: readonly string[], title: string): Promise<void> {
    const before = readStackFile();
    const command = start("rotate", ...args, "--yes");
    await command.waitForOutput(new RegExp(`Step \\d+ of \\d+: ${title}\\n`));
    while (readStackFile() === before) await sleep(10);
    command.child.kill("SIGKILL");
    await command.result;

    await connectToSupervisor(join(local.project.workDir, ".local/cluster-local"), () => undefined).up();
    await expectApplicationWorks();
  }

  async function killInEachStep(args: readonly string[]): Promise<void> {
    const plan = await local.run("rotate", ...args, "--dry-run", "--json", "--stack", "local");
    const { steps } = JSON.parse(plan) as { steps: { title: string; actions: string[] }[] };

    for (const { title, actions } of steps) {
      if (actions.includes("deploy local")) await killAfterEdit(args, title);
    }
  }

  /** Follows the command's instructions until it has finished. */
  async function finish(args: readonly string[]): Promise<void> {
    const { status, stdout, stderr } = await start("rotate", ...args, "--yes").result;
    await expectApplicationWorks();
    if (!stdout.includes("Give orders its new token")) {
      equal(status, 0, stdout + stderr);
      return;
    }

    appToken = await readAppToken();
    await expectApplicationWorks();
    await local.run("rotate", ...args, "--yes", "--stack", "local");
  }

  const table = [
    { args: ["app-token", "orders"], old: [witnesses.app], define: it },
    { args: ["management-token"], old: [witnesses.management], define: itBeforeRelease },
    { args: ["agent-token"], old: [witnesses.agent], define: itBeforeRelease },
    { args: ["gossip"], old: [witnesses.gossip], define: itBeforeRelease },
    { args: ["ca"], old: [witnesses.ca], define: itBeforeRelease },
    { args: ["app-tokens"], old: [witnesses.app], define: itBeforeRelease },
    { args: ["all"], old: Object.values(witnesses), define: itBeforeRelease },
  ];

  for (const { args, old, define } of table) {
    define(`rotate ${args.join(" ")} denies no application, and retires the old credential`, async () => {
      const checks = await Promise.all(old.map((record) => record()));

      await killInEachStep(args);
      await finish(args);

      await expectApplicationWorks();
      for (const check of checks) await eventually("the old credential still works", check);
      doesNotMatch(readStackFile(), /consul-alicloud:/);
    });
  }

  it("status and due name a management token whose rotation was interrupted", async () => {
    const listMentions = async (): Promise<string[]> => {
      const outputs = await Promise.all(["status", "due"].map(async (name) => (await start(name).result).stdout));
      return outputs.flatMap((output) => /npm run rotate -- management-token --stack local/.exec(output) ?? []);
    };
    const oldToken = local.readFile("management-token");

    await killAfterEdit(["management-token"], "Switch to a new management token");
    equal((await listMentions()).length, 2);

    match(await local.run("rotate", "management-token", "--yes", "--stack", "local"), /^Resume /);
    notDeepEqual(local.readFile("management-token"), oldToken);
    deepEqual(await listMentions(), []);
  });
});
