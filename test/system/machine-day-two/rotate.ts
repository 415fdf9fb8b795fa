import { deepEqual, equal, match, notEqual, ok } from "assert/strict";
import { eventually } from "../../support/harness/health";
import { serverPlacements } from "../../support/e2e/cluster";
import { killCliAt } from "../../support/local/local-project";
import { managementTokenFile } from "../../support/system/write-load";
import { DeployedServers } from "./deployed-servers";
import { readStoredOutput } from "../../support/engine/credentials";
import { itWeekly } from "../../support/runner/scope";

export function defineRotateTests(servers: DeployedServers): void {
  const { consul, getServer } = servers;
  const runCli = async (...args: string[]): Promise<string> => (await servers.runCli(...args)).stdout;
  const managementTokens: string[] = [];

  const readToken = async (server?: string): Promise<string> =>
    (await getServer(server).run(`cat ${managementTokenFile}`)).trim();
  const readPid = (unit: string): Promise<string> => getServer().run(`systemctl show -p MainPID ${unit}`);
  const readOutput = (name: string): Promise<string> =>
    readStoredOutput((args) => servers.project.expectSuccess(`pulumi ${args}`), name);

  function expectRejected(token: string, message: RegExp): Promise<void> {
    return eventually("the token is accepted", async () => {
      match(await getServer().run(`curl -s -X PUT -H 'X-Consul-Token: ${token}' 127.0.0.1:8500/v1/kv/old`), message);
    });
  }

  /** Kills the command, and with it Pulumi, once it has printed `progress`. */
  function killRotation(progress: RegExp, ...args: string[]): Promise<void> {
    return killCliAt(servers.project, progress, "rotate", ...args, "--yes");
  }

  async function resumeRotation(...args: string[]): Promise<void> {
    match(await runCli("rotate", ...args, "--yes"), /^Resume the rotation of .*, to generation 2$/m);
  }

  it("replaces the management token without a restart, although it is killed in each phase", async () => {
    const [oldToken, consulPid] = [await readToken(), await readPid("consul")];
    const watchdogPid = await readPid("consul-watchdog");
    const secrets = JSON.parse(await getServer().run("cat /etc/consul.d/secrets.json")) as {
      acl: { tokens: { agent: string } };
    };

    await killRotation(/consul-1: Consul reloaded/, "management-token");
    notEqual(await readToken(), await readOutput("managementToken"));
    match(await runCli("logs", "consul-1", "--lines", "1"), /^\d{4}-/);
    await killRotation(/Step 2 of 2[^]*servers: Updating/, "management-token");
    await resumeRotation("management-token");

    const newToken = await readOutput("managementToken");
    managementTokens.push(oldToken, newToken);
    for (const { name } of serverPlacements) equal(await readToken(name), newToken);
    await expectRejected(oldToken, /Permission denied/);
    await expectRejected(secrets.acl.tokens.agent, /ACL not found/);
    equal(await readPid("consul"), consulPid);
    notEqual(await readPid("consul-watchdog"), watchdogPid);
  });

  describe("while one instance is stopped and cannot be started", () => {
    before(async () => {
      servers.isOutOfStock = true;
      await servers.ecs.setPower("consul-3", "stop");
      servers.project.editConfig((config) => (config["consul:gate"] = { skip: ["consul-3"] }));
    });

    itWeekly("replaces the management token again", async () => {
      const oldToken = await readToken();

      await runCli("rotate", "management-token", "--yes");

      managementTokens.push(await readToken());
      await expectRejected(oldToken, /Permission denied/);
    });

    it("replaces the gossip key, after a kill", async () => {
      await killRotation(/Step 2 of[^]*consul-1: Consul reloaded/, "gossip");
      await resumeRotation("gossip");

      const keys = (await consul("keyring -list")).match(/\S{43}=/g) ?? [];
      deepEqual([...new Set(keys)], [await readOutput("gossipKey")]);
    });

    it("replaces the CA, after a kill", async () => {
      await killRotation(/Step 2 of[^]*consul-1: Consul reloaded/, "ca");
      await resumeRotation("ca");

      for (const { address } of serverPlacements.slice(0, 2)) {
        const readIssuer = `openssl s_client -connect ${address}:8501 </dev/null | openssl x509 -noout -issuer`;
        match(await getServer().run(readIssuer), /Consul CA 2/);
      }
    });

    itWeekly("replaces the agent token, after a kill", async () => {
      const oldToken = await readOutput("agentToken");

      await killRotation(/consul-1: Consul reloaded/, "agent-token");
      await resumeRotation("agent-token");

      await expectRejected(oldToken, /ACL not found/);
    });

    itWeekly("replaces an application's token", async () => {
      const { billing } = JSON.parse(await readOutput("appTokens")) as { billing: string };

      match(await runCli("rotate", "app-token", "billing", "--yes"), /Both tokens are valid now/);
      await resumeRotation("app-token", "billing");

      await expectRejected(billing, /ACL not found/);
    });
  });

  // Mocha runs the tests of a suite before its nested suites.
  describe("afterwards", () => {
    it("takes back the server that missed those rotations, and has nothing left to deploy", async () => {
      servers.isOutOfStock = false;
      await servers.ecs.setPower("consul-3", "start");
      servers.project.editConfig((config) => delete config["consul:gate"]);

      await servers.project.expectSuccess(`${servers.project.up} --expect-no-changes`);

      equal(await readToken("consul-3"), await readToken());
    });

    it("has left no management token in Cloud Assistant's history", () => {
      for (const token of managementTokens) ok(!servers.ecs.history.some((text) => text.includes(token)));
    });
  });
}
