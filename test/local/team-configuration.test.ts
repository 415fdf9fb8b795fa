import { deepEqual, doesNotMatch, equal, fail, match, ok, rejects } from "assert/strict";
import { execFileSync } from "child_process";
import { mkdirSync, readFileSync, symlinkSync } from "fs";
import { join } from "path";
import { parseEnv } from "util";
import { createDirectSend } from "../../cli/commands/contents/direct-client";
import { resolveEndpoint } from "../../cli/http-api/connection";
import { programDir } from "../../cli/project/paths";
import { sendHttp } from "../../lib/consul/api/http";
import { getKeys } from "../../lib/contents/transactions";
import { openPage, Page } from "../support/docs/page";
import { enableCli, RunningCommand, ShellResult, startCommand, startInTerminal } from "../support/docs/shell";
import { formatOrders } from "../support/fixtures/orders-document";
import { eventually } from "../support/harness/health";
import { reservePrefix } from "../support/local/addresses";
import { httpGet, Pod } from "../support/local/app-pod";
import { ConsulHttp } from "../support/local/consul-http";
import { LocalProject, startLocalProject } from "../support/local/local-project";
import { startRecordingProxy } from "../support/local/recording-proxy";
import { buildSpringCommand } from "../support/local/spring";
import { Files, writeFiles } from "../support/project/files";
import { useCleanups } from "../support/runner/cleanup";
import { resolveTestedConsul } from "../support/runner/consul-binary";
import { useTempDir } from "../support/runner/temp-dir";

const document = "docs/operations/team-configuration.md";
const cartKey = "config/shop-cart/data";
const formatCart = (greeting: string): string => `greeting: ${greeting}\n${formatOrders()}`;

describe(document, function () {
  this.timeout("30m"); // Consul and the example may have to be built first
  const defer = useCleanups();
  const workDir = useTempDir();
  /** All that the team has. */
  const envVars: Record<string, string> = {};
  const team = { workDir, envVars };
  let local: LocalProject;
  let admin: ConsulHttp;
  let page: Page;
  let readerToken: string;

  const edit = (files: Files): void => writeFiles(join(workDir, "consul"), files);
  const git = (...args: string[]): Buffer => execFileSync("git", args, { cwd: workDir });
  const start = (args: string, variables = {}): RunningCommand =>
    startCommand(
      { workDir, envVars: { ...envVars, ...variables } },
      `exec node_modules/.bin/consul-alicloud contents ${args}`,
    );

  function commit(files: Files): void {
    edit(files);
    git("add", "--all");
    git("commit", "--message=edit");
  }

  async function run(status: number, args: string, variables = {}): Promise<string> {
    const result = await start(args, variables).result;
    equal(result.status, status, result.stderr + result.stdout);
    return result.stderr + result.stdout;
  }

  /** Writes a folder with a document for each service. @returns its keys */
  function createFolder(name: string, services: number, poolSize: string): Record<string, string> {
    const keys = Array.from(
      { length: services },
      (_, i) => [`config/shop-many-${i}/data`, formatOrders({ poolSize })] as const,
    );
    writeFiles(join(workDir, name, "kv"), Object.fromEntries(keys));
    return Object.fromEntries(keys);
  }

  before(async () => {
    process.env.CONSUL_BIN = await resolveTestedConsul();
    const [, entries = ""] = /```yaml\n([^`]+)/.exec(readFileSync(join(programDir, document), "utf8")) ?? [];
    const pods = "    - { name: shop, preset: spring, services: [shop-*] }\n";
    local = await startLocalProject({ agents: 1, editStackFile: (text) => text + entries + pods });
    defer(() => local.stop());
    enableCli(local.project.workDir);
    admin = new ConsulHttp(local.api("server-1").address, local.readFile("management-token"));

    writeFiles(workDir, { "consul-ca.pem": local.readFile("ca.pem"), ".gitignore": "node_modules/\n" });
    mkdirSync(join(workDir, "node_modules/.bin"), { recursive: true });
    symlinkSync(join(programDir, "cli/bin.js"), join(workDir, "node_modules/.bin/consul-alicloud"));
    git("init", "--initial-branch=main");
    git("config", "user.name", "Team");
    git("config", "user.email", "team@example.com");

    page = openPage(document, { start: (script) => startCommand(team, script) });
    page.skip("pulumi up", "`start` has deployed the entries, and test/engine/local.test.ts reads the outputs");
    page.skip("npm install", "the package is linked");

    const shell = { start: (script: string) => startCommand(local.project, script) };
    const secrets = await page.run("secret appTokens", { shell, placeholders: { "--stack prod": "--stack local" } });
    const [teamToken = "", reader = ""] = secrets.stdout.split("\n");
    readerToken = reader;

    const { stdout } = await page.run("export", {
      shell: { start: (script) => startCommand(team, `${script}\nenv | grep -E '^CONSUL_(HTTP|CACERT)'`) },
      placeholders: { "10.16.190.28": local.addresses["server-2"] ?? "", TEAM_TOKEN: teamToken },
    });
    Object.assign(envVars, parseEnv(stdout));
  });

  it("checks, publishes, compares, rolls back and deletes as printed", async () => {
    const canaryKey = "config/shop-cart,canary/data";
    commit({ [`kv/${cartKey}`]: formatCart("first"), [`kv/${canaryKey}`]: "a: 1" });
    await page.run("contents check");

    commit({ [`kv/${cartKey}`]: formatCart("second") });
    await page.repeat();
    equal((await admin.keys())[cartKey], formatCart("second"));
    await page.run("contents diff");

    await page.run("git revert");
    deepEqual(await admin.keys(), { [cartKey]: formatCart("first"), [canaryKey]: "a: 1" });

    commit({ [`kv/${canaryKey}`]: null });
    await page.run("canary");
    deepEqual(await admin.get("kv/?keys"), [cartKey]);
    page.assertComplete();
  });

  it("shows the changed line and asks, for the path that the shell completes", async () => {
    edit({ [`kv/${cartKey}`]: formatCart("third") });
    match(await run(2, "push ./consul"), /without a terminal. Pass --yes/);

    const { status, stderr } = await startInTerminal(
      team,
      `node_modules/.bin/consul-alicloud contents push consul/kv/${cartKey}`,
    ).result;
    equal(status, 0, stderr);
    match(stderr, /-greeting: first\n +\+greeting: third\n.*no ledger and takes no snapshot.*\[y\/N\]/s);
    equal((await admin.keys())[cartKey], formatCart("third"));
  });

  it("lets developers read the team's keys, and no more", async () => {
    const reader = { CONSUL_HTTP_TOKEN: readerToken };
    await admin.putKeys({ "config/pay-ledger/data": "a: 1" });

    await run(0, "diff ./consul", reader);
    match(await run(2, "push ./consul --yes", reader), /may not write these keys:\n {2}kv\/config\/shop-cart\/data/);

    // The request with which the UI lists a folder.
    const endpoint = {
      url: envVars.CONSUL_HTTP_ADDR ?? "",
      token: readerToken,
      connection: { ca: local.readFile("ca.pem") },
    };
    const { text } = await sendHttp(endpoint, { method: "GET", path: "kv/config/?keys&separator=/" });
    deepEqual(JSON.parse(text), ["config/shop-cart/"]);
  });

  it("rejects another team's key by name, before it writes its own", async () => {
    const before = await admin.keys();
    writeFiles(join(workDir, "mixed/kv"), { [cartKey]: "a: 2", "config/pay-ledger/data": "a: 1" });

    match(await run(2, "push ./mixed --yes"), /may not write these keys:\n {2}kv\/config\/pay-ledger\/data\nNothing/);
    const output = await run(2, "diff ./mixed --json");
    match(output, /may not read these keys:\n {2}kv\/config\/pay-ledger\/data\n/);
    doesNotMatch(output, /has nothing/);
    deepEqual(await admin.keys(), before);
  });

  it("does not take a key for missing that a transaction has left out", async () => {
    const environment = { ...envVars, CONSUL_CACERT: join(workDir, "consul-ca.pem") };
    const send = createDirectSend(resolveEndpoint(undefined, { timeout: 60 }, environment, fail));

    await rejects(getKeys(send, ["config/pay-ledger/data"]), /has just lost access/);
  });

  it("names the variable that is wrong", async () => {
    match(await run(2, "diff ./consul", { CONSUL_CACERT: "" }), /certificate is not trusted.*CONSUL_CACERT/);
    match(await run(2, "diff ./consul", { CONSUL_HTTP_TOKEN: "" }), /may not read.*Set CONSUL_HTTP_TOKEN/s);
    match(await run(2, "diff ./consul", { CONSUL_HTTP_TOKEN: "revoked" }), /does not know the token/);
  });

  it("prunes under a prefix, and keeps a lock", async () => {
    const { ID } = JSON.parse(String(await admin.request("PUT", "session/create", {}))) as { ID: string };
    await admin.put(`kv/config/shop-cart/leader?acquire=${ID}`, "me");
    await admin.putKeys({ "config/shop-cart/old": "1", "config/shop-search/data": "a: 1" });

    match(await run(0, "push ./consul kv/config/shop-cart --prune --yes"), /leader: held by a session/);
    deepEqual(Object.keys(await admin.keys("config/shop-")), [
      cartKey,
      "config/shop-cart/leader",
      "config/shop-search/data",
    ]);
  });

  describe("with 400 documents", () => {
    /** Starts a push through a proxy, and sends it a signal as its nth write passes. */
    async function signalPush(folder: string, nth: number, signal: NodeJS.Signals) {
      const host = local.addresses["agent-1"] ?? "";
      const proxy = await startRecordingProxy(host);
      defer(() => proxy.close());
      const push = start(`push ./${folder} --yes`, { CONSUL_HTTP_ADDR: `http://${host}:${proxy.port}` });

      const signalled = Promise.withResolvers<undefined>();
      proxy.reject = ({ body }) => {
        if (!body.includes('"cas"') || --nth !== 0) return undefined;

        push.child.kill(signal);
        signalled.resolve(undefined);
        // As in an election, so that this write is not applied.
        return "leadership lost";
      };
      await Promise.race([signalled.promise, push.result]);
      return push;
    }

    it("finishes a push that was killed", async () => {
      const keys = createFolder("first", 400, "1");
      const killed = await signalPush("first", 2, "SIGKILL");
      equal((await killed.result).status, null);
      equal(Object.keys(await admin.keys("config/shop-many-")).length, 128);

      const { written } = JSON.parse((await start("push ./first --yes --json").result).stdout) as { written: string[] };
      equal(written.length, 400 - 128);
      deepEqual(await admin.keys("config/shop-many-"), keys);
    });

    it("fails the slower of two pushes, and names the keys that it has not written", async () => {
      createFolder("slow", 400, "2");
      const keys = createFolder("fast", 400, "3");

      const slow = await signalPush("slow", 1, "SIGSTOP");
      await run(0, "push ./fast --yes").finally(() => slow.child.kill("SIGCONT"));

      const { status, stderr }: ShellResult = await slow.result;
      equal(status, 2, stderr);
      match(
        stderr,
        /changed in Consul after the plan.*\n {2}kv\/config\/shop-many-0\/data\n[^]*Applied before that: no changes/,
      );
      deepEqual(await admin.keys("config/shop-many-"), keys);
    });
  });

  it("changes a running Spring service, and rolls it back", async function () {
    const command = await buildSpringCommand(this, "spring-stock");
    const address = `${reservePrefix()}.101`;
    const env = { SPRING_APPLICATION_NAME: "shop-cart", SERVER_ADDRESS: address, DB_PASSWORD: "" };
    const pod = new Pod(
      command,
      { ...parseEnv(await local.run("secret", "local", "--env", "shop")), ...env },
      () => 3_600_000,
    );
    defer(() => pod.stop("SIGKILL"));

    const waitForGreeting = (greeting: string) =>
      eventually(`no greeting ${greeting}`, async () => equal((await httpGet(address, "/")).body, greeting), 300);
    await waitForGreeting("third");

    for (const greeting of ["fourth", "third"]) {
      edit({ [`kv/${cartKey}`]: formatCart(greeting) });
      await run(0, "push ./consul --yes");
      const pushed = performance.now();

      await waitForGreeting(greeting);
      console.error(`Spring had the value ${Math.round(performance.now() - pushed)} ms after the push`);
    }
    ok(pod.logs.match(/Started Application/g)?.length === 1, pod.logs);
  });
});
