import * as pulumi from "@pulumi/pulumi";
import { deepEqual, doesNotMatch, equal, match, ok, partialDeepStrictEqual, rejects } from "assert/strict";
import { execFile, execFileSync, spawn } from "child_process";
import { once, setMaxListeners } from "events";
import { existsSync, globSync, readdirSync, readFileSync } from "fs";
import { basename, join, relative } from "path";
import { promisify } from "util";
import { createContentsCommand } from "../../cli/commands/contents/command";
import { createContentsSteps } from "../../cli/local-cluster/contents";
import { programDir } from "../../cli/project/paths";
import { loadPlaintextConfig } from "../../cli/project/stack-file";
import type { ConsulClient } from "../../lib/consul/api/client";
import { shellQuote } from "../../lib/util/escape";
import { useContentsCluster } from "../support/local/contents-cluster";
import { Files, writeFiles } from "../support/project/files";
import { runCommand } from "../support/cli/run-command";

describe("contents, through npm start and npm run contents", () => {
  const test = useContentsCluster({ servers: 1 });
  // Each run of the command adds listeners for Ctrl-C.
  before(() => setMaxListeners(0, process, process.stdout, process.stderr));

  let settings: Record<string, string>;
  /** Undefined for the transport of the commands themselves. */
  let client: ConsulClient | undefined;
  beforeEach(() => {
    client = test.cluster.createDirectClient();
    settings = { ...test.cluster.config, "consul:contents": relative(".", test.directory) };
    writeFiles(test.cluster.dir, { "contents.json": null });
  });

  const edit = (files: Files): void => writeFiles(test.directory, files);
  const readFile = (path: string): string => readFileSync(join(test.directory, path), "utf8");
  const hasKeys = async (keys: Record<string, string>): Promise<void> => deepEqual(await test.consul.keys(), keys);

  /** Edits the folder and runs the sync step of `npm start`. @returns what it prints */
  async function start(files: Files = {}, isCheck = true): Promise<string> {
    edit(files);
    pulumi.runtime.setAllConfig({ ...loadPlaintextConfig("local"), ...settings });
    const lines: string[] = [];
    for (const step of createContentsSteps(test.cluster, settings, isCheck, client)) {
      lines.push(await step.run((line) => lines.push(line)));
    }
    return lines.join("\n");
  }

  /** Approves a push, as a pipeline does. */
  const run = (status: number, action: string, ...args: string[]): Promise<string> =>
    runAsTyped(status, action, ...args, ...(action === "push" ? ["--yes"] : []));

  async function runAsTyped(status: number, action: string, ...args: string[]): Promise<string> {
    let output = "";
    const write = (text: string): void => void (output += text);
    const config = Object.entries(settings).flatMap(([key, value]) => ["--config", `${key}=${value}`]);
    equal(
      await runCommand(
        createContentsCommand({ consul: client }),
        [action, "local", ...args, "--dir", test.cluster.dir, ...config],
        write,
        write,
      ),
      status,
      output,
    );
    return output;
  }

  const service = (ID: string, fields: object = {}): object => ({
    Node: "host",
    Address: "db.example",
    Service: { ID, Service: "pg", Port: 5432 },
    ...fields,
  });
  const serviceIds = async (node = "host"): Promise<string[]> =>
    Object.keys((await test.consul.get(`catalog/node/${node}`))?.Services ?? {});
  const rejectedEntry = { Kind: "service-splitter", Name: "web", Splits: [{ Weight: 1 }] };
  const httpDefaults = { Kind: "service-defaults", Name: "web", Protocol: "http" };

  describe("a push that overwrites or deletes", () => {
    const live = { "app/limit": "7", "app/by-hand": "precious" };
    const paths = ["kv/app/limit", "kv/app/by-hand"];
    const listSnapshots = (): string[] => globSync("snapshots/on-demand/*.snap", { cwd: test.cluster.dir });

    beforeEach(async () => {
      await test.consul.putKeys(live);
      edit({ "kv/app/limit": "5", "kv/app/new": "1" });
      writeFiles(test.cluster.dir, { "snapshots/on-demand": null });
    });

    /** Runs the command with a terminal as its input, and answers its question. */
    async function answer(
      text: string,
      beforeAnswer?: () => Promise<unknown>,
    ): Promise<{ status: unknown; output: string }> {
      const config = Object.entries(settings).flatMap(([key, value]) => ["--config", `${key}=${value}`]);
      const words = ["node", "cli/bin.js", "contents", "push", "local", ...paths, "--dir", test.cluster.dir, ...config];
      const child = spawn("script", ["-qec", words.map(shellQuote).join(" "), "/dev/null"], { cwd: programDir });
      const closed = once(child, "close");

      let output = "";
      for await (const chunk of child.stdout) {
        const wasAsked = output.includes("[y/N]");
        output += String(chunk);
        if (wasAsked || !output.includes("[y/N]")) continue;

        await beforeAnswer?.();
        child.stdin.write(`${text}\n`);
      }
      return { status: (await closed)[0], output };
    }

    it("changes nothing without a confirmation, which creating a key does not need", async () => {
      for (const path of paths) match(await runAsTyped(2, "push", path), /without a terminal. Pass --yes/);
      await runAsTyped(0, "push", "kv/app/new");

      const args = ["cli/bin.js", "contents", "push", "local", ...paths, ...test.cluster.cliOptions];
      const pipeline = promisify(execFile)(process.execPath, [
        ...args,
        "--config",
        `contents=${settings["consul:contents"]}`,
      ]);
      await rejects(
        pipeline,
        ({ stderr }: { stderr: string }) => stderr.includes("To delete:") && !stderr.includes("precious"),
      );

      await hasKeys({ ...live, "app/new": "1" });
      deepEqual(listSnapshots(), []);
    });

    it("shows its plan with --dry-run, and no value with --yes or --json", async () => {
      match(await runAsTyped(0, "push", ...paths, "--dry-run"), /- kv\/app\/by-hand\n +-precious\n~ kv.*\n +-7\n +\+5/);
      match(
        await run(0, "push", ...paths, "--dry-run"),
        /^To delete:\n +kv\/app\/by-hand\nTo update:\n +kv\/app\/limit\n/,
      );
      partialDeepStrictEqual(JSON.parse(await runAsTyped(0, "push", ...paths, "--dry-run", "--json")), {
        status: "planned",
        deleted: ["kv/app/by-hand"],
      });

      await hasKeys(live);
      deepEqual(listSnapshots(), []);
    });

    it("changes nothing if it is declined, or if a value changes during the question", async () => {
      equal((await answer("n")).status, 1);
      const { status, output } = await answer("y", () => test.consul.putKeys({ "app/limit": "8" }));

      equal(status, 2, output);
      match(output, /the plan has changed since it was shown/);
      await hasKeys({ ...live, "app/limit": "8" });
    });

    it("can be undone with the safety snapshot that it names", async () => {
      const { status, output } = await answer("y");
      equal(status, 0, output);
      await hasKeys({ "app/limit": "5" });

      const [, id = ""] = /Safety snapshot: (\S+safety)/.exec(output) ?? [];
      const args = ["restore", id, "--kv-prefix", "app/", "--yes", "--stack", "local", ...test.cluster.cliOptions];
      await promisify(execFile)(process.execPath, ["cli/bin.js", "snapshot", ...args], { cwd: programDir });
      await hasKeys(live);
    });

    it("keeps the 20 newest of its snapshots, and those of other commands", async () => {
      const old = Array.from({ length: 25 }, (_, i) => `200001${i + 10}T000000Z-server-1.push.safety.snap`);
      const names = ["19990101T000000Z-server-1.safety.snap", ...old];
      writeFiles(test.cluster.dir, Object.fromEntries(names.map((name) => [`snapshots/on-demand/${name}`, "old"])));

      const { safetySnapshot } = JSON.parse(await run(0, "push", ...paths, "--json")) as { safetySnapshot: string };

      const expected = [names[0], ...old.slice(-19), `${safetySnapshot}.snap`];
      deepEqual(
        listSnapshots()
          .map((path) => basename(path))
          .sort(),
        expected,
      );
    });
  });

  describe("deletion", () => {
    it("deletes only what was managed", async () => {
      await test.consul.putKeys({ "app/other": "x" });
      await start({ "kv/app/a": "1", "kv/app/b": "2" });
      await start({ "kv/app/b": null });
      await hasKeys({ "app/a": "1", "app/other": "x" });
    });

    it("needs an opt-in to delete most keys", async () => {
      await start({ "kv/a": "1", "kv/b": "2", "kv/c": "3" });
      await rejects(start({ kv: null }), /refusing to delete 3 of the 3 .*contentsAllowDeletions to 3/s);
      match(await run(2, "push", "kv", "--prune"), /refusing to delete/);
      settings["consul:contentsAllowDeletions"] = "2";
      await rejects(start(), /refusing to delete/);
      await hasKeys({ a: "1", b: "2", c: "3" });

      settings["consul:contentsAllowDeletions"] = "3";
      await start();
      await hasKeys({});
    });

    it("never takes over other programs' state", async () => {
      const state = {
        "vault/core/keyring": "k",
        "vault/other": "o",
        "safe/core/seal-config": "s",
        "safe/logical/1": "l",
        "service/pg/initialize": "1",
        "infra/network": '{"terraform_version": "1.5.7", "lineage": "a"}',
        "infra/large": `{"chunks":["infra/large/tfstate.${"0".repeat(32)}/0"],"current-hash":"${"0".repeat(32)}"}`,
        [`infra/large/tfstate.${"0".repeat(32)}/0`]: '"password": "hunter2"',
      };
      await test.consul.putKeys({ ...state, limit: "5" });
      await test.consul.put("kv/jobs/leader?flags=3304740253564472344");

      await run(0, "pull", "kv/safe/logical");
      const output = await run(0, "pull");
      deepEqual(readdirSync(join(test.directory, "kv")), ["limit"]);
      match(output, /another program's state:[^]*kv\/vault\/core\/keyring/);
      await start();
      await start({ kv: null });
      await hasKeys({ ...state, "jobs/leader": "" });
    });

    it("stops managing what .consulignore lists, by item or by file", async () => {
      await start({ "kv/a": "1", "kv/run/b": "2", "entries/web.json": httpDefaults });
      await start({ ".consulignore": "\ufeffkv/run/\r\nentries/web.json\r\n", "kv/run": null });
      await run(0, "pull");
      ok(!existsSync(join(test.directory, "kv/run")));

      await start({ ".consulignore": null, entries: null });
      await hasKeys({ a: "1", "run/b": "2" });
      ok(await test.consul.get("config/service-defaults/web"));
    });

    it("keeps an entry whose file is ignored and removed in one change", async () => {
      await start({ "entries/web.json": httpDefaults });
      await start({ ".consulignore": "entries/web.json", entries: null });
      ok(await test.consul.get("config/service-defaults/web"));
    });

    it("names the files that would not reach git", async () => {
      const git = (...args: string[]): Buffer => execFileSync("git", args, { cwd: test.directory });
      git("init", "--quiet");
      edit({ ".gitignore": "*.log\ndist/\nbin/\n" });
      await test.consul.putKeys({ "app/access.log": "1", "dist/url": "2", "bin/path": "3" });

      const names = /kv\/app\/access\.log.*kv\/bin\/path.*kv\/dist\/url/s;
      match(await run(1, "pull"), names);
      await rejects(start(), names);
      git("add", "--force", "kv");
      await start();

      edit({ ".git/index": "damaged", "kv/bin": null });
      await rejects(start(), /refusing to delete.*kv\/bin\/path.*cannot check that the checkout is complete/s);
      match(await run(1, "pull"), /cannot check that the checkout is complete/);
    });

    it("pushes deletions only if they are named or pruned", async () => {
      await test.consul.putKeys({ app: "also a directory", "app/other": "x" });
      edit({ "kv/app/a": "1", "kv/app/b": "2", "kv/app/c": "3" });
      await run(0, "push", "kv/app");
      edit({ "kv/app/b": null, "kv/app/c": null });

      match(await run(0, "push", "kv"), /Not deleted:\n {2}kv\/app\/b: .*--prune/);
      match(await run(0, "push", "kv/app/b"), /deleted:\n {2}kv\/app\/b\n$/);
      await run(0, "push", "kv", "--prune");
      await hasKeys({ app: "also a directory", "app/a": "1", "app/other": "x" });
      await run(0, "diff");
    });

    it("keeps an entry if its replacement is rejected", async () => {
      const router = { Kind: "service-router", Name: "web" };
      await start({ "entries/web.json": httpDefaults, "entries/router.json": router });
      await rejects(start({ "entries/router.json": { ...router, Name: "wbe" } }), /Consul rejected/);
      ok(await test.consul.get("config/service-router/web"));
    });

    it("needs an opt-in to delete most entries, even if another is added", async () => {
      await start({ "entries/all.json": ["a", "b", "c"].map((Name) => ({ ...httpDefaults, Name })) });
      await rejects(start({ "entries/all.json": httpDefaults }), /refusing to delete 3 of the 3 managed entries/);
    });

    it("keeps an unmanaged key that has the name of a removed directory", async () => {
      await test.consul.putKeys({ app: "unmanaged" });
      await start({ "kv/app/a": "1" });
      edit({ "kv/app": null });
      await run(0, "push", "kv/app", "--prune");
      await hasKeys({ app: "unmanaged" });
    });

    it("ignores a pasted path that looks like a glob, and rejects one that lacks kv/", async () => {
      await start({ "kv/app/hosts[0]": "1" });
      await rejects(start({ kv: null, ".consulignore": "app/hosts[0]" }), /line 1 matches nothing/);
      await start({ ".consulignore": "kv/app/hosts[0]" });
      await hasKeys({ "app/hosts[0]": "1" });
    });

    it("keeps what was pushed from a folder that is not in the settings", async () => {
      writeFiles(test.cluster.dir, { "import/kv/imported": "1" });
      await run(0, "push", join(test.cluster.dir, "import"), "kv");
      await start({ "kv/a": "1" });
      await hasKeys({ a: "1", imported: "1" });
    });
  });

  describe("live state", () => {
    it("is rewritten after a restore", async () => {
      await start({ "kv/a": "1", "entries/web.json": httpDefaults });
      const restore = await test.consul.snapshot();
      await start({ "kv/a": "2", "kv/b": "2", "entries/web.json": { ...httpDefaults, Protocol: "grpc" } });
      await restore();

      await start();
      await hasKeys({ a: "2", b: "2" });
      await run(0, "diff");
    });

    it("follows a revert after a failed run", async () => {
      await start({ "kv/limit": "5" });
      await rejects(start({ "kv/limit": "999", "entries/bad.json": rejectedEntry, "entries/web.json": httpDefaults }));
      await start({ "kv/limit": "5", entries: null });
      await hasKeys({ limit: "5" });
      equal(await test.consul.get("config/service-defaults/web"), null);
    });

    it("is not overwritten after a change on both sides, until pull or push resolves it", async () => {
      await start({ "kv/a": "1", "kv/b": "1", "kv/c": "1" });
      await test.consul.putKeys({ a: "manual", b: "manual" });
      match(await start(), /Warning: .* have not changed:\n {2}kv\/a: changed in Consul/);
      await rejects(start({ "kv/a": "2", "kv/c": "2" }), /kv\/a \(changed in Consul\)\n +-manual\n +\+2/);
      match(await start({}, false), /NOT SYNCED/);
      await hasKeys({ a: "manual", b: "manual", c: "1" });

      await run(1, "pull", "kv/a");
      equal(readFile("kv/a"), "2");
      await run(0, "pull", "kv/a", "--overwrite");
      match(await run(0, "push", "kv/b"), /overridden:\n {2}kv\/b: changed in Consul/);
      await start();
      await hasKeys({ a: "manual", b: "1", c: "2" });
    });

    it("is reported as a conflict if a changed key is removed, whichever path selects it", async () => {
      await start({ "kv/app/a": "1" });
      await test.consul.putKeys({ "app/a": "manual" });
      edit({ "kv/app/a": null });
      for (const path of ["kv/app", "kv/app/a"]) {
        match(await run(1, "diff", path), /removed from the folder, but changed in Consul/);
      }
    });

    it("finds a prepared query by its name after a manual rename or recreation", async () => {
      const query = { Name: "db", Service: { Service: "pg" } };
      const listQueries = async () => (await test.consul.get<{ ID: string; Name: string }[]>("query")) ?? [];
      await start({ "queries/db.json": query });
      const [original] = await listQueries();

      await test.consul.put(`query/${original?.ID ?? ""}`, { ...query, Name: "renamed" });
      await start();
      const recreated = (await listQueries()).find(({ Name }) => Name === "db");
      ok(recreated);

      await test.consul.request("DELETE", `query/${recreated.ID}`);
      await test.consul.request("POST", "query", query);
      await run(0, "diff");
      await start({ queries: null });
      deepEqual(
        (await listQueries()).map(({ Name }) => Name),
        ["renamed"],
      );
    });

    it("is migrated from format 1 with nothing deleted", async () => {
      const keys = { a: "1", b: "1", "a.bak": "0", "bin/path": "ignored by git", "vault/core/keyring": "k" };
      const entry = { ...httpDefaults, Protocol: "HTTP" };
      await test.consul.putKeys(keys);
      await test.consul.put("config", entry);
      writeFiles(test.cluster.dir, {
        "contents.json": { keys, entries: { "service-defaults/web": entry }, queries: {}, services: {} },
      });

      await start({
        "kv/a": "2",
        "kv/b": "1",
        "kv/a.bak": "0",
        "kv/vault/core/keyring": "k",
        "entries/web.json": entry,
      });
      await hasKeys({ ...keys, a: "2" });
      await start({ "kv/b": null, "kv/vault": null, "kv/a.bak": null });
      deepEqual(Object.keys(await test.consul.keys()), ["a", "a.bak", "bin/path", "vault/core/keyring"]);
    });
  });

  describe("external services", () => {
    it("survive a change of ID, of its case, and of the node's name", async () => {
      const ID = "40e4a748-2192-161a-0510-9bf59fe950b5";
      for (const id of ["pg-3", "pg-1", "PG-1", "pg-9"]) {
        await start({ "services/pg.json": service(id, { Check: { Name: "port", ServiceID: id, Status: "passing" } }) });
        deepEqual(await serviceIds(), [id]);
        await run(0, "diff");
      }
      await start({ "services/pg.json": service("pg", { ID }) });
      await start({ "services/pg.json": service("pg", { ID, Node: "rds" }) });
      deepEqual([await serviceIds("host"), await serviceIds("rds")], [[], ["pg"]]);

      await start({ services: null });
      equal(await test.consul.get("catalog/node/rds"), null);
    });

    it("are registered in the stack's datacenter, whichever their file names", async () => {
      const Service = { Service: "pg", Namespace: "default" };
      const Check = { Node: "host", Name: "port", Status: "passing", ServiceID: "pg", Namespace: "default" };
      const file = service("pg", { Datacenter: "elsewhere", Service, Check });

      match(await start({ "services/pg.json": file, "kv/a": "1" }), /Datacenter: ignored/);

      deepEqual(await serviceIds(), ["pg"]);
      await hasKeys({ a: "1" });
      await run(0, "diff");
    });

    it("are missing on a node that only has a DNS name, which pull reports", async () => {
      await test.consul.put("catalog/register", { Node: "host", Address: "10.0.0.5" });
      edit({ ".consulignore": "!services/" });

      for (const paths of [[], ["services/host"]]) {
        match(await run(0, "pull", ...paths), /Skipped, a node without a service.*\n {2}services\/host/);
      }
      ok(!existsSync(join(test.directory, "services")));
      doesNotMatch(await run(0, "diff"), /Only in Consul/);
    });

    it("do not overwrite a node that someone else registered", async () => {
      await test.consul.put("catalog/register", service("theirs", { NodeMeta: { team: "dba" } }));
      await rejects(start({ "services/a.json": service("a") }), /changes NodeMeta of an unmanaged node/);
      await start({ "services/a.json": service("a", { SkipNodeUpdate: true, Address: undefined }) });
      await rejects(start({ "services/b.json": service("b") }), /changes NodeMeta of an unmanaged node/);
      match(JSON.stringify(await test.consul.get("catalog/node/host")), /"team":"dba"/);

      match(await run(0, "push", "services/b.json"), /overridden:\n {2}services\/host\/b: it changes NodeMeta/);
    });

    it("do not overwrite a node that has no services", async () => {
      await test.consul.put("catalog/register", { Node: "host", Address: "theirs.example" });
      await rejects(start({ "services/a.json": service("a") }), /changes Address of an unmanaged node/);
    });

    it("never overwrite the node of an agent", async () => {
      await test.cluster.waitFor("the agent is not in the catalog", async () => {
        match(JSON.stringify(await test.consul.get("health/node/agent-1")), /serfHealth/);
      });
      edit({ "services/a.json": service("a", { Node: "agent-1" }) });
      match(await run(2, "push", "services/a.json"), /its node runs a Consul agent/);
      doesNotMatch(JSON.stringify(await test.consul.get("catalog/node/agent-1")), /db\.example/);
    });

    it("do not take over a check that someone else registered", async () => {
      const Checks = [{ Name: "alive", ServiceID: "theirs" }, { Name: "ping" }];
      await test.consul.put("catalog/register", service("theirs", { Checks }));
      const before = await test.consul.get("health/node/host");
      const withCheck = (Name: string): Files => ({
        "services/a.json": service("a", { Check: { Name, ServiceID: "a", Status: "passing" } }),
      });

      await rejects(start(withCheck("ping")), /replaces the unmanaged node check ping/);
      await rejects(start(withCheck("ALIVE")), /check alive belongs to the unmanaged service theirs/);
      await run(2, "push", "services/a.json");
      deepEqual(await test.consul.get("health/node/host"), before);
    });

    it("must not share a check ID", async () => {
      const services = ["a", "b"].map((id) => service(id, { Check: { Name: "alive", ServiceID: id } }));
      await rejects(start({ "services/all.json": services }), /different check alive on the same node/);
    });

    it("leave other services, checks and check results on their node alone", async () => {
      const checks = async (): Promise<string[] | undefined> =>
        (await test.consul.get<{ CheckID: string; Status: string }[]>("health/node/host"))?.map(
          ({ CheckID, Status }) => `${CheckID} ${Status}`,
        );
      const Check = { Name: "ping", Status: "passing" };
      await start({ "services/a.json": service("a", { Check }), "services/b.json": service("b") });
      await test.consul.put(
        "catalog/register",
        service("other", { Checks: [{ Name: "esm" }, { ...Check, Status: "critical" }] }),
      );

      await start({ "services/b.json": service("b", { Service: { ID: "b", Service: "replica" } }) });
      deepEqual(await checks(), ["esm critical", "ping critical"]);
      await start({ "services/a.json": null });
      await start({ "services/b.json": null });
      deepEqual([await serviceIds(), await checks()], [["other"], ["esm critical"]]);
    });
  });

  describe("comparison", () => {
    const normalized: Record<string, Files> = {
      "intentions with * first": {
        "entries/a.json": {
          Kind: "service-intentions",
          Name: "web",
          Sources: [
            { Name: "*", Action: "deny" },
            { Name: "api", Action: "allow" },
          ],
        },
      },
      "a node ID": { "services/a.json": service("pg", { ID: "40e4a748-2192-161a-0510-9bf59fe950b5" }) },
      "a listener without Protocol": {
        "entries/a.json": {
          Kind: "ingress-gateway",
          Name: "in",
          Listeners: [{ Port: 80, Services: [{ Name: "db" }] }],
        },
      },
      "Protocol: HTTP": { "entries/a.json": { ...httpDefaults, Protocol: "HTTP" } },
      "ConnectTimeout: 0s": { "entries/a.json": { Kind: "service-resolver", Name: "web", ConnectTimeout: "0s" } },
    };
    for (const [name, files] of Object.entries(normalized)) {
      it(`finds no drift in ${name}, with or without the ledger`, async () => {
        await start(files);
        await run(0, "diff");
        await test.consul.request("DELETE", "kv/consul-contents/?recurse");
        await run(0, "diff");
      });
    }

    it("finds no drift in a normalization that it has no rule for", async () => {
      const Splits = [
        { Weight: 33.333333, Service: "web" },
        { Weight: 66.666667, Service: "api" },
      ];
      await start({ "entries/a.json": [httpDefaults, { ...httpDefaults, Name: "api" }, { ...rejectedEntry, Splits }] });
      await run(0, "diff");
      await run(0, "pull");
    });

    it("finds drift in Redirect.Datacenter and in metadata", async () => {
      const entry = {
        Kind: "service-resolver",
        Name: "web",
        Redirect: { Service: "api", Datacenter: "a" },
        Meta: { Status: "60s" },
      };
      await start({ "entries/web.json": entry });
      for (const drift of [{ Redirect: { Service: "api", Datacenter: "b" } }, { Meta: { Status: "1m" } }]) {
        await test.consul.put("config", { ...entry, ...drift });
        await run(1, "diff");
      }
    });

    it("changes a protocol and removes the router that needs it in one run", async () => {
      await start({ "entries/web.json": httpDefaults, "entries/router.json": { Kind: "service-router", Name: "web" } });
      await start({ "entries/web.json": { ...httpDefaults, Protocol: "tcp" }, "entries/router.json": null });
      await run(0, "diff");
    });

    it("fails for a path that matches nothing", async () => {
      await start({ "kv/app/limit": "5" });
      for (const action of ["diff", "push", "pull"]) {
        match(await run(2, action, "kv/app/limti"), /matches nothing.* Did you mean kv\/app\/limit\?/);
        match(await run(2, action, "entries/wbe.hcl"), /matches nothing/);
      }
      for (const path of ["app/limit", "./kv/app/limit"]) {
        match(await run(2, "pull", path), /Did you mean kv\/app\/limit\?/);
      }
    });

    it("accepts the paths that the shell completes", async () => {
      edit({ "kv/app/limit": "5", "kv/app/other": "6", "entries/web.json": httpDefaults });
      const paths = ["kv/app/limit", "entries/web.json"].map((path) => relative(".", join(test.directory, path)));

      await run(0, "push", ...paths);
      await run(0, "diff", ...paths);
      await hasKeys({ "app/limit": "5" });
      ok(await test.consul.get("config/service-defaults/web"));
    });

    it("selects by file name", async () => {
      edit({ "entries/web.hcl": 'Kind = "service-defaults"\nName = "web"', "kv/a%3Ab%bytes": "1", "kv/other": "1" });
      await run(1, "diff", "entries/web.hcl");
      await run(0, "push", "entries/web.hcl", "kv/a%3Ab%bytes");
      await run(0, "diff", "entries/service-defaults/web");
      await hasKeys({ "a:b": "1" });
    });

    it("reports differences and the number of other items as JSON", async () => {
      await start({ "kv/app/a": "1", "kv/app/b": "1" });
      await test.consul.putKeys({ "app/a": "2", "app/c": "", 'metrics/"配置",\\"\\': "", top: "" });
      await test.consul.put("config", httpDefaults);
      await test.consul.request("DELETE", "kv/app/b");

      const report = async (...args: string[]) =>
        JSON.parse(await run(1, "diff", "--json", ...args)) as {
          differences: { path: string; consul: string }[];
          onlyInConsul: number;
        };
      const { differences, onlyInConsul } = await report();
      deepEqual(
        differences.map(({ path, consul }) => `${path} ${consul}`),
        ["kv/app/a has something else", "kv/app/b has nothing"],
      );
      equal(onlyInConsul, 4);
      equal((await report("--without", "metrics/")).onlyInConsul, 3);
      equal((await report("kv/app")).onlyInConsul, 1);
      match(await run(1, "diff", "--names"), /\n {2}kv\/app\/a\n {2}kv\/app\/b\n/);
    });
  });

  describe("secrets", () => {
    it("keeps a query's token off the disk and in Consul", async () => {
      const query = { Name: "db", Service: { Service: "pg" } };
      await test.consul.request("POST", "query", { ...query, Token: "hunter2" });
      const output = await run(0, "pull");
      doesNotMatch(output + readFile("queries/db.json"), /hunter2/);
      match(output, /queries\/db: Token/);

      await start();
      edit({ "queries/db.json": { ...query, DNS: { TTL: "5s" } } });
      doesNotMatch(await run(1, "diff"), /hunter2/);
      await start();
      equal((await test.consul.get<{ Token: string }[]>("query"))?.[0]?.Token, "hunter2");
      await rejects(start({ "queries/db.json": { ...query, Name: "renamed" } }), /its Token is not in the folder/);
      match(await run(2, "push", "queries", "--prune"), /its Token is not in the folder/);
      match(await run(0, "push", "queries/db"), /deleted:\n {2}queries\/db/);
    });

    it("warns about plaintext secrets and masks them, in context lines too", async () => {
      await test.consul.putKeys({ "app/dbPassword": "hunter2", "app/a.yml": "client-secret: hunter2\nlimit: 5\n" });
      match(await run(0, "pull"), /secrets.*\n {2}kv\/app\/a\.yml\n {2}kv\/app\/dbPassword/);

      await test.consul.putKeys({ "app/dbPassword": "hunter3", "app/a.yml": "client-secret: hunter2\nlimit: 6\n" });
      const output = (await run(1, "diff")) + (await start({}, false));
      match(output, /client-secret: \[secret\]\n +-limit: 5\n +\+limit: 6/);
      doesNotMatch(output, /hunter/);
    });

    it("inserts Pulumi secrets, and shows or pulls neither the old nor the new one", async () => {
      const template = "a: ${pulumi-secret-json:db}\nb: ${pulumi-secret:db}\nc: ${SPRING}\n";
      await rejects(start({ "kv/app": template }), /kv\/app: unknown secret/);
      settings["consul:contentsSecrets"] = JSON.stringify({ db: 'hunter"$&' });
      await start();
      await hasKeys({ app: 'a: "hunter\\"$&"\nb: hunter"$&\nc: ${SPRING}\n' });
      await run(0, "pull");

      settings["consul:contentsSecrets"] = JSON.stringify({ db: "hunter3" });
      doesNotMatch(await run(1, "diff"), /hunter/);
      await run(1, "pull", "--overwrite");
      equal(readFile("kv/app"), template);

      edit({ "kv/app": null });
      doesNotMatch(await run(1, "diff"), /hunter/);
      match(await run(0, "pull"), /contains a Pulumi secret:\n {2}kv\/app/);
    });
  });

  describe("round trips, through the shell transport", () => {
    beforeEach(() => (client = undefined));

    it("reports flags and preserves all 64 bits of them", async () => {
      await test.consul.put("kv/a?flags=18446744073709551615", "1");
      match(await run(0, "pull"), /kv\/a: flags 18446744073709551615/);
      await start();
      for (const value of ["2", "x".repeat(512 << 10)]) {
        await start({ "kv/a": value });
        await hasKeys({ a: value });
        match(String(await test.consul.request("GET", "kv/a")), /"Flags":18446744073709551615/);
      }
    });

    it("writes a key that is too large for a transaction, although the router would clean its name", async () => {
      await test.consul.putKeys({ "a//b": "small" });
      await run(0, "pull");
      await start();
      const [file = ""] = readdirSync(test.directory, { recursive: true, encoding: "utf8" }).filter((path) =>
        path.endsWith("b"),
      );

      const value = "x".repeat(512 << 10);
      await start({ [file]: value });
      await hasKeys({ "a//b": value });
    });

    it("recreates pulled items, including the catch-all query", async () => {
      const restoreEmpty = await test.consul.snapshot();
      const keys = {
        "a/": "",
        a: "Сʱ",
        'a/"\t\\ 配置': "${pulumi-secret:x}",
        "a//b": "<<<<<<< x\r\n",
        constructor: "1",
      };
      await test.consul.putKeys(keys);
      await test.consul.request("POST", "query", {
        Template: { Type: "name_prefix_match" },
        Service: { Service: "${name.full}" },
      });
      await test.consul.put("config", { ...httpDefaults, Meta: { Hash: "1", empty: "" } });
      const Check = { Name: "port", ServiceID: "pg", Status: "passing", Definition: { TCP: "db:1", Interval: "10s" } };
      await test.consul.put("catalog/register", service("pg", { Check }));
      await run(0, "pull");
      await run(0, "diff");

      await restoreEmpty();
      await start();
      equal((await test.consul.get<{ Nodes: object[] }>("query/pg/execute"))?.Nodes.length, 1);
      deepEqual((await test.consul.get("config/service-defaults/web"))?.Meta, { Hash: "1", empty: "" });
      await hasKeys(keys);
      await run(0, "diff");
    });

    it("reports services of an external source, and pulls them on request", async () => {
      await test.consul.put(
        "catalog/register",
        service("pg", { Service: { Service: "pg", Meta: { "external-source": "terraform" } } }),
      );
      match(await run(0, "pull"), /terraform.*\n {2}services\/host\/pg/);
      edit({ ".consulignore": "!services/host/" });
      await run(0, "pull");
      match(readFile("services/host/pg.json"), /terraform/);
    });

    it("can write back an intention that was created through the legacy API", async () => {
      const intention = { SourceName: "api", DestinationName: "web", Action: "allow", Meta: { a: "b" } };
      await test.consul.request("POST", "connect/intentions", intention);
      match(await run(0, "pull"), /web: LegacyMeta/);
      await start();

      const file = "entries/service-intentions/web.json";
      match(await start({ [file]: readFile(file).replace("allow", "deny") }), /1 changed/);
    });

    it("keeps version 1.10", async () => {
      await start({ "entries/web.yml": "Kind: service-defaults\nName: web\nMeta: {version: 1.10}" });
      deepEqual((await test.consul.get("config/service-defaults/web"))?.Meta, { version: "1.10" });
    });
  });

  describe("validation", () => {
    const invalid: [string, string | Buffer, RegExp][] = [
      ["kv/gbk", Buffer.from("c5e4d6c3", "hex"), /kv\/gbk: line 1 is not valid UTF-8/],
      ["kv/merged", "<<<<<<< HEAD\n5\n=======\n6\n>>>>>>> main\n", /line 1 is a merge conflict marker/],
      ["kv/ a", "", /starts or ends with a space/],
      ["kv/a%20", "", /starts or ends with a space/],
      ["kv/%value/a", "", /starts with \//],
      ["kv/a/%2E%2E/b", "", /contains \.\./],
      ["kv/a%2520b", "", /contains %20/],
      ["kv/consul-contents/a", "", /reserved/],
    ];
    for (const [path, content, message] of invalid) {
      it(`rejects "${path}" before any write`, async () => {
        await rejects(start({ "kv/valid": "1", [path]: content }), message);
        match(await run(2, "push", "kv"), message);
        await hasKeys({});
      });
    }

    it("skips backup and editor files", async () => {
      const output = await start({ "kv/limit": "5", "kv/limit.bak": "4", "kv/.idea/workspace.xml": "" });
      await hasKeys({ limit: "5" });
      match(output, /limit\.bak: skipped/);
    });

    it("warns about JSON and YAML values that do not parse", async () => {
      const output = await start({ "kv/a.json": '{"a": hunter2}', "kv/b.yml": "a: 1\nb: [hunter2\n" });
      match(output, /a\.json: invalid JSON.*b\.yml: line \d: invalid YAML/s);
      doesNotMatch(output, /hunter/);
    });

    it("writes 128 keys of a directory in one transaction", async () => {
      await start(Object.fromEntries(Array.from({ length: 128 }, (_, i) => [`kv/app/${i}`, "1"])));
      const pairs = (await test.consul.get<{ ModifyIndex: number }[]>("kv/app/?recurse")) ?? [];
      deepEqual([pairs.length, new Set(pairs.map(({ ModifyIndex }) => ModifyIndex)).size], [128, 1]);
    });

    it("needs a path for push", async () => {
      match(await run(2, "push"), /push needs/);
    });
  });

  describe("a file that would not work", () => {
    const data = "kv/config/orders/data";
    const query = { Name: "near", Service: { Service: "${name.suffix}" } };
    const listServed = async (): Promise<number | undefined> =>
      (await test.consul.get<object[]>("health/service/pg?passing"))?.length;

    it("is rejected before any write, by a sync and by push", async () => {
      const message = /kv\/config\/orders\/data: line 2: YAML needs spaces instead of this tab/;

      await rejects(start({ "kv/valid": "1", [data]: "server:\n\tport: 80\n" }), message);
      match(await run(2, "push", "kv"), message);
      await hasKeys({});
    });

    it("blocks nothing while Consul has it already, and shows no difference", async () => {
      await test.consul.putKeys({ "config/orders/data": "server:\n\tport: 80\n", notes: "${pulumi-secret:db}\r\n" });
      await run(0, "pull");
      await run(0, "diff");

      match(await start({ "kv/valid": "1" }), /data: line 2: [^]*1 added/);
    });

    it("is rejected if a pulled %bytes file gets a reference, which works without that suffix", async () => {
      settings["consul:contentsSecrets"] = JSON.stringify({ db: "hunter2" });
      await test.consul.putKeys({ "config/orders/data": "user: a\r\npassword: old\r\n" });
      await run(0, "pull");
      await start();
      const edited = readFile(`${data}%bytes`).replace("old", "${pulumi-secret-json:db}");

      await rejects(start({ [`${data}%bytes`]: edited }), /data%bytes: .* Remove %bytes from its name/);
      await start({ [`${data}%bytes`]: null, [data]: edited });
      await hasKeys({ "config/orders/data": 'user: a\npassword: "hunter2"\n' });
    });

    for (const Status of [undefined, "Passing"]) {
      it(`is rejected if a check's Status is ${Status}, with which Consul never serves the service`, async () => {
        const withStatus = (Status?: string): Files => ({
          "services/pg.json": service("pg", { Check: { Name: "port", Status, Definition: { TCP: "db:5432" } } }),
        });

        await rejects(start(withStatus(Status)), /services\/pg\.json: check port: .* Status must be passing/);
        await start({ ".consulignore": "!services/pg.json" });
        deepEqual([await serviceIds(), await listServed()], [["pg"], 0]);

        await start({ ".consulignore": null, "services/pg.json": null });
        await start(withStatus("passing"));
        equal(await listServed(), 1);
      });
    }

    it("is rejected if a service's Meta has a key that Consul rejects, which NodeMeta may have", async () => {
      const Meta = { "prometheus.io/scrape": "true" };
      const files = { "kv/valid": "1", "services/pg.json": service("pg", { Service: { Service: "pg", Meta } }) };

      await rejects(start(files), /refusing to write[^]*pg\.json: Service\.Meta: rename/);
      await hasKeys({});
      await rejects(start({ ".consulignore": "!services/pg.json" }), /Consul rejected[^]*invalid characters/i);
      await start({ ".consulignore": null, "services/pg.json": service("pg", { NodeMeta: Meta }) });
    });

    it("is rejected if a query has variables but no template, which Consul does not expand", async () => {
      await rejects(start({ "queries/near.json": query }), /near\.json: Template\.Type: must be/);
      await start({ ".consulignore": "!queries/near.json" });

      equal((await test.consul.get("query/near/execute"))?.Service, "${name.suffix}");
    });

    it("is rejected if a duration has no unit, which Consul reads as nanoseconds", async () => {
      const entry = { Kind: "service-resolver", Name: "web", ConnectTimeout: 5 };

      await rejects(start({ "entries/web.json": entry }), /web\.json: ConnectTimeout: add a unit/);
      await start({ ".consulignore": "!entries/web.json" });
      equal((await test.consul.get("config/service-resolver/web"))?.ConnectTimeout, "5ns");
    });
  });

  describe("output", () => {
    it("marks a truncated diff", async () => {
      edit({ "kv/long": "line\n".repeat(100) });
      match(await run(1, "diff"), /\.\.\. 60 more lines not shown/);
    });

    it("escapes control characters in names", async () => {
      edit({ "kv/a%1B[2Jb": "1" });
      for (const output of [await run(1, "diff"), await run(1, "diff", "--names"), await run(0, "push", "kv")]) {
        match(output, /kv\/a\\u001b\[2Jb/);
      }
    });
  });
});
