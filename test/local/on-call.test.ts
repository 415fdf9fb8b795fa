import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { execFile } from "child_process";
import { Resolver } from "dns/promises";
import { promisify } from "util";
import { createSnapshotCommand } from "../../cli/commands/snapshot/command";
import { programDir } from "../../cli/project/paths";
import { shellQuote } from "../../lib/util/escape";
import { findOnPath } from "../../lib/util/executable";
import { runCommand } from "../support/cli/run-command";
import { runExec, runLogs, startLogs } from "../support/cli/server-commands";
import { openPage, RunOptions } from "../support/docs/page";
import { startInTerminal } from "../support/docs/shell";
import { eventually, waitUntilHealthy } from "../support/harness/health";
import { LoadGenerator } from "../support/harness/load";
import { Token, useSnapshotCluster } from "../support/local/snapshot-cluster";
import { skipFor } from "../support/runner/tools";

// The tests follow the page from top to bottom. test/e2e/runbooks.test.ts runs the recipes with --node on agent pods.

describe("docs/operations/on-call.md", function () {
  this.timeout(600_000);
  const consul = useSnapshotCluster({ agents: 2, transport: "direct" });
  const { cluster } = consul;
  const target = { options: ["--stack", "local", ...cluster.cliOptions] };
  const page = openPage("docs/operations/on-call.md", {
    start: (script) => startInTerminal({ workDir: programDir, envVars: {} }, script),
  });
  let snapshotId = "";
  let appToken: Token;

  function run(text: string, placeholders: Record<string, string> = {}, options: RunOptions = {}) {
    const stack = { "--stack prod": target.options.map(shellQuote).join(" ") };
    return page.run(text, { ...options, placeholders: { NODE: "agent-2", ...placeholders, ...stack } });
  }

  async function runSnapshot(...args: string[]): Promise<string> {
    let output = "";
    const write = (text: string) => void (output += text);
    await runCommand(createSnapshotCommand(), [...args, ...target.options], write, write);
    return output;
  }

  /** Sends a request to agent-2, as an application on its node would. */
  async function callAgent(method: string, path: string, token: Token, body?: object): Promise<number> {
    const headers = { "X-Consul-Token": token.SecretID };
    const url = `${cluster.api("agent-2").address}/v1/${path}`;
    return (await fetch(url, { method, headers, body: body === undefined ? null : JSON.stringify(body) })).status;
  }

  function expectPassing(ids: readonly string[], service = "orders"): Promise<void> {
    return eventually("other instances pass", async () => {
      const entries = await consul.get<{ Service: { ID: string } }[]>(`health/service/${service}?passing`);
      deepEqual(entries.map(({ Service }) => Service.ID).sort(), ids);
    });
  }

  before(async function () {
    if (findOnPath("jq") === undefined) skipFor(this, "jq is not on PATH");
    await waitUntilHealthy(cluster);

    await consul.put("acl/policy", { Name: "orders", Rules: 'key_prefix "state/orders/" { policy = "write" }' });
    const grants = { Policies: [{ Name: "orders" }], ServiceIdentities: [{ ServiceName: "orders" }] };
    appToken = await consul.createToken("orders", grants);

    for (const key of ["orders/db", "orders/flags", "orders,prod/db", "billing/db"]) {
      await consul.put(`kv/config/${key}`, "db-1.example.com");
    }
    snapshotId = await consul.save();
  });

  it("reads a key's earlier value", async () => {
    await consul.put("kv/config/orders/db", "db-2.example.com");

    const laterId = await consul.save();
    await consul.put("kv/config/orders/db", "db-3.example.com");

    const periods = (await run("--history")).stdout.replace(/^\S+Z /gm, "");
    equal(
      periods,
      `(1 snapshot, up to ${snapshotId}):\n  db-1.example.com\n(1 snapshot, up to ${laterId}):\n` +
        "  -db-1.example.com\n  +db-2.example.com\nNow:\n  -db-2.example.com\n  +db-3.example.com\n",
    );
    equal((await run("snapshot get SNAPSHOT_ID", { SNAPSHOT_ID: snapshotId })).stdout, "db-1.example.com");
    match(
      await runSnapshot("get", "19990101", "config/orders/db"),
      /neither a file nor the ID of a snapshot: .* the same --stack/,
    );
  });

  it("names what has changed", async () => {
    await consul.request("DELETE", "kv/config/orders/flags");
    await consul.createToken("Alice");

    await run("snapshot diff", { SNAPSHOT_ID: snapshotId });
  });

  it("finds the client that overloads an agent, without a restart", async () => {
    const curl = ["-sf", "--noproxy", "*", "--interface", "127.16.3.7", "-H", `X-Consul-Token: ${appToken.SecretID}`];
    const url = `${cluster.api("agent-2").address}/v1/kv/state/orders`;
    const load = new LoadGenerator(200, (n) => promisify(execFile)("curl", [...curl, "-X", "PUT", `${url}/${n}`]));

    const { stdout } = await run("--top").finally(() => load.stop());

    match(stdout, /^REQUESTS .*\n\d+ +- +127\.16\.3\.7 /);
    doesNotMatch((await runLogs(target, "--node", "agent-2")).stdout, /\[DEBUG\]/);
  });

  it("finds why a request is denied, and prints no token", async () => {
    equal(await callAgent("GET", "kv/config/billing/db", appToken), 403);

    const denial = await run("Permission denied");
    const { stdout } = await run("token read", { ACCESSOR_ID: /AccessorID '(.*?)'/.exec(denial.stdout)?.[1] ?? "" });

    match(stdout, /key_prefix "state\/orders\/"/);
    ok(!stdout.includes(appToken.SecretID));
  });

  it("shows who can read or write a prefix", async () => {
    const { stdout } = await run("--access");

    match(stdout, /^1 of \d+ tokens can read or write "config\/billing\/"/);
  });

  it("takes an instance out of rotation, and puts it back", async () => {
    for (const ID of ["orders-1", "orders-2"]) {
      equal(await callAgent("PUT", "agent/service/register", appToken, { ID, Name: "orders" }), 200);
    }
    await expectPassing(["orders-1", "orders-2"]);

    match((await run("consul watch")).stdout, /^agent-2\torders-1\t/m);
    await run("maint -enable", { INSTANCE_ID: "orders-1" });
    await expectPassing(["orders-2"]);

    const { stdout } = await run("consul-alicloud status --stack", {}, { retry: true });
    match(stdout, / --node agent-2 --as-service orders -- consul maint -disable -service=orders-1`/);
    await run("maint -disable", { INSTANCE_ID: "orders-1" });
    await expectPassing(["orders-1", "orders-2"]);
  });

  describe("maintenance mode that outlasts a token", () => {
    const runOnAgent = (...args: string[]) => runExec(target, ["--node", "agent-2", ...args]);

    async function maintain(flag: string, service = "orders", id = "orders-1"): Promise<void> {
      const { code, stderr } = await runOnAgent("--as-service", service, "consul", "maint", flag, "-service", id);
      equal(code, 0, stderr);
    }

    /** Enables it with a token that is then deleted, as one that expires is. */
    async function enableWithLostToken(path: string, node = "agent-2"): Promise<void> {
      const token = await consul.createToken("lost", { Policies: [{ Name: "global-management" }] });
      // An agent that asks a follower too early remembers that the token does not exist.
      for (const server of ["server-1", "server-2", "server-3"]) {
        await eventually("it is not replicated", () => cluster.api(server, token.SecretID).get("acl/token/self?stale"));
      }

      await cluster.api(node, token.SecretID).put(`${path}?enable=true`);
      await consul.request("DELETE", `acl/token/${token.AccessorID}`);
    }

    it("ends for an instance", async () => {
      await enableWithLostToken("agent/service/maintenance/orders-1");
      await expectPassing(["orders-2"]);

      await maintain("-disable");

      await expectPassing(["orders-1", "orders-2"]);
    });

    it("ends for a node", async () => {
      await enableWithLostToken("agent/maintenance");
      await expectPassing([]);

      equal((await runOnAgent("consul", "maint", "-disable")).code, 0);

      await expectPassing(["orders-1", "orders-2"]);
    });

    it("ends for a server", async () => {
      await enableWithLostToken("agent/maintenance", "server-1");

      equal((await runExec(target, ["--server", "server-1", "consul", "maint", "-disable"])).code, 0);

      deepEqual(await consul.get("health/state/critical"), []);
    });

    it("still hides the instance after its node has registered again", async () => {
      await maintain("-enable");
      for (const { AccessorID, Description } of await consul.get<(Token & { Description: string })[]>("acl/tokens")) {
        if (Description.startsWith("Temporary")) await consul.request("DELETE", `acl/token/${AccessorID}`);
      }

      await consul.put("catalog/deregister", { Node: "agent-2" });
      await cluster.restart("agent-2");

      await expectPassing(["orders-2"]);
      await maintain("-disable");
      await expectPassing(["orders-1", "orders-2"]);
    });

    it("works if the service's name has a capital letter, which no service identity can have", async () => {
      await consul.put("acl/policy", { Name: "cart", Rules: 'service "cartService" { policy = "write" }' });
      const token = await consul.createToken("cart", { Policies: [{ Name: "cart" }] });
      await eventually("the agent does not know the new token", async () =>
        equal(await callAgent("PUT", "agent/service/register", token, { ID: "cart-1", Name: "cartService" }), 200),
      );

      await maintain("-enable", "cartService", "cart-1");
      await expectPassing([], "cartService");
      await maintain("-disable", "cartService", "cart-1");
      await expectPassing(["cart-1"], "cartService");
    });
  });

  it("gives read access for an hour", async () => {
    await run("policy create");
    const { stdout } = await run("token create");
    const AccessorID = /^AccessorID: +(\S+)/m.exec(stdout)?.[1] ?? "";
    const token = await consul.get<Token & { ExpirationTime: string; CreateTime: string }>(`acl/token/${AccessorID}`);

    equal(Math.round((Date.parse(token.ExpirationTime) - Date.parse(token.CreateTime)) / 60_000), 60);
    deepEqual(
      {
        read: await callAgent("GET", "kv/config/orders,prod/db", token),
        write: await callAgent("PUT", "kv/config/orders/db", token),
        readOther: await callAgent("GET", "kv/config/billing/db", token),
      },
      { read: 200, write: 403, readOther: 403 },
    );

    await run("token delete", { ACCESSOR_ID: AccessorID });
    equal(await consul.isValid(token.SecretID), false);
    page.assertComplete();
  });

  describe("restore --kv-prefix", () => {
    const edited = Array.from({ length: 11 }, (_, i) => `config/payment/edited-${i + 10}`);
    const siblings = ["config/payment,prod/db", "config/payment-api/db"];
    let id = "";

    before(async () => {
      for (const key of [...edited, ...siblings, "config/payment/db"]) await consul.put(`kv/${key}`, "saved");
      id = await consul.save();
      await consul.request("DELETE", "kv/config/payment?recurse");
      for (const key of edited) await consul.put(`kv/${key}`, "later");
    });

    it("names every key that it overwrites, and the deleted keys beside the prefix", async () => {
      const args = ["restore", id, "--kv-prefix", "config/payment/", "--dry-run"];

      const text = await runSnapshot(...args);
      ok(text.includes(`11 keys changed since will be overwritten:\n    ${edited.join("\n    ")}\n`), text);
      ok(text.includes(`2 keys beside the prefix will stay deleted: ${siblings.join(", ")}\n`), text);
      match(text, /pass --kv-prefix 'config\/payment'/);

      const { plan } = JSON.parse(await runSnapshot(...args, "--json")) as {
        plan: { keys: { changedSince: object }; deletedBesidePrefix: object };
      };
      deepEqual(plan.keys.changedSince, { count: 11, examples: edited });
      deepEqual(plan.deletedBesidePrefix, { count: 2, examples: siblings });
    });

    it("points at older snapshots if the latest is from after the mistake", async () => {
      await consul.save();

      const text = await runSnapshot("restore", "latest", "--kv-prefix", "config/payment/");
      match(text, /^Nothing to restore[^]*pass an older ID from `.*snapshot .*list --stack local`/m);
    });
  });

  describe("--node", () => {
    it("follows an agent by its address until Ctrl-C, as JSON", async () => {
      const logs = startLogs(target, "--node", `${cluster.prefix}.22:8500`, "--level", "debug", "--json");
      await eventually("the request is not logged", async () => {
        await callAgent("GET", "status/peers", appToken);
        match(logs.output.stdout, /^\{"node":"agent-2","time":"[^"]+Z","message":".*url=\/v1\/status\/peers /m);
      });

      logs.interrupt();
      equal(await logs.exited, 130);
    });

    it("counts DNS queries too", async () => {
      const resolver = new Resolver();
      resolver.setLocalAddress("127.16.3.8");
      resolver.setServers([`${cluster.prefix}.22:8600`]);
      const load = new LoadGenerator(100, () => resolver.resolve4("orders.service.consul"));

      const { stdout } = await runLogs(target, "--node", "agent-2", "--top", "--duration", "3s", "--json").finally(() =>
        load.stop(),
      );

      match(stdout, /^\{"node":"agent-2","seconds":3,"address":"127\.16\.3\.8",.*"name=orders\.service\.consul/m);
    });

    it("names the agents if the node is unknown", async () => {
      const expected = /unknown node "agent-9"\. The agents are on agent-1, agent-2\./;

      match((await runLogs(target, "--node", "agent-9")).stderr, expected);
      match((await runExec(target, ["--node", "agent-9", "consul", "members"])).stderr, expected);
      match((await runLogs(target, "agent-1")).stderr, /For an agent, pass --node NODE/);
    });

    it("suggests a command on the same stack for a server's --level", async () => {
      const { stderr } = await runLogs(target, "server-1", "--level", "debug");
      const [, options = ""] = /run `npm run exec -- (.*) --timeout 30 -- consul monitor/.exec(stderr) ?? [];

      equal(options, "--stack local --server server-1");
    });

    it("gives a command the agents' token, which may put the node into maintenance mode", async () => {
      const runOnAgent = (...args: string[]) => runExec(target, ["--node", "agent-2", "consul", ...args]);
      match((await runOnAgent("kv", "get", "config/billing/db")).stderr, /Permission denied/);

      await runOnAgent("maint", "-enable");
      await expectPassing([]);
      await runOnAgent("maint", "-disable");
      await expectPassing(["orders-1", "orders-2"]);
    });

    it("reads the last lines of an agent that is down, and says so for --level", async () => {
      await cluster.kill("agent-1");

      match((await runLogs(target, "--node", "agent-1", "--lines", "1000")).stdout, /\[INFO\]/);
      const { code, stderr } = await runLogs(target, "--node", "agent-1", "--level", "debug");
      equal(code, 2);
      match(stderr, /cannot follow the agent on agent-1: curl: \(7\).*omit --level/);
    });
  });
});
