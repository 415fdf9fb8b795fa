import { deepEqual, equal, match } from "assert/strict";
import { spawnSync } from "child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { programDir } from "../../../../../cli/project/paths";
import { skipFor } from "../../../../support/runner/tools";
import { useTempDirPerTest } from "../../../../support/runner/temp-dir";

describe("agent_plan.py", () => {
  const root = useTempDirPerTest();
  const etc = join(root, "etc");
  const stage = join(root, "stage");
  const oldConfig = { "etc/consul.hcl": 'data_dir = "data"\nnode_name = "DB-1"\n', "data/node-id": "the-id" };
  const mysql = '{"service": {"name": "mysql", "token": "t"}}';

  function plan(files: Readonly<Record<string, string>>, args: readonly string[] = []) {
    mkdirSync(etc);
    for (const [path, content] of Object.entries({
      ...files,
      [`stage${etc}/consul.json`]: '{"acl":{"enabled":true}}',
    })) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), content);
    }

    const argv = ["-I", join(programDir, "lib/host/vm-agent/agent_plan.py"), "install", stage, etc];
    return spawnSync("python3", argv, { cwd: root, input: args.join("\n"), encoding: "utf8" });
  }

  const readStaged = (path: string) => readFileSync(join(stage, path), "utf8");

  before(function () {
    if (spawnSync("python3", ["--version"]).error) skipFor(this, "python3 is not installed");
  });

  it("takes nothing over from an image that has files, but no agent", () => {
    equal(plan({ "etc/mysql.json": mysql, "etc/log.hcl": 'log_level = "warn"' }).status, 0);
    equal(existsSync(join(stage, "takeover")), false);
  });

  it("removes only the files that configure the old agent, and keeps its node ID", () => {
    plan({ ...oldConfig, "etc/my sql.json": mysql, "etc/consul.env": "A=b", "etc/empty.hcl": "# server = true" });

    equal(readStaged("remove"), `${etc}/consul.hcl\n`);
    match(readStaged("takeover"), /\/data\nthe-id\nDB-1\n$/);
  });

  it("prefers flags, finds files in other directories, and keeps any node name", () => {
    plan({ ...oldConfig, "conf/mysql.json": mysql, "other/node-id": "its-id" }, [
      "agent",
      "--data-dir",
      "other",
      "-node=x",
      "-config-dir=conf/",
    ]);

    match(readStaged("takeover"), /\/other\nits-id\nx\n$/);
    deepEqual(JSON.parse(readStaged(`${etc}/mysql-services.json`)), JSON.parse(mysql));
  });

  it("keeps no identity if the node's name is a variable of a stopped unit", () => {
    plan(oldConfig, ["agent", "-node=${NAME}"]);

    match(readStaged("takeover"), /\/data\n\n/);
  });

  it("accepts a watch that sends a request", () => {
    const watch = { type: "key", key: "a", handler_type: "http", http_handler_config: { path: "http://127.0.0.1/" } };

    equal(plan({ ...oldConfig, "etc/watch.json": JSON.stringify({ watches: [watch] }) }).status, 0);
  });

  it("extracts definitions from JSON without overwriting a file", () => {
    const definitions = { Services: [{ name: "a", tags: ["}", '"', "数据"], meta: { server: "true" } }], checks: [] };
    const config = JSON.stringify({ server: false, ...definitions, data_dir: "data" });

    const { stdout } = plan({ "etc/consul.json": config, "etc/consul-services.json": mysql });

    deepEqual(JSON.parse(readStaged(`${etc}/consul-services-2.json`)), definitions);
    match(stdout, /warning: a service in \S+consul-services-2\.json has no token/);
  });

  it("extracts definitions from HCL with comments, here-documents and CRLF", () => {
    const service = 'service {\n  name = "a" # }\n  check { http = "http://a/#b"\n notes = <<-END\n } "\n END\n }\n}';
    const checks = 'checks = [{ name = "b", ttl = "1s" },]';
    const config = `/* service { */\nports { grpc = -1 }\n${service}\n// {\ndata_dir="data"\n${checks}`;

    plan({ "etc/consul.hcl": config.replaceAll("\n", "\r\n") });

    equal(readStaged(`${etc}/consul-services.hcl`), `${service}\n${checks}\n`);
  });

  const storedCheck = '{"Check": {"CheckID": "disk"}, "ChkType": {"ScriptArgs": ["df"]}}';
  const rejected = [
    ["a server by its file", { "etc/server.json": '{"server": true}' }, [], /is a Consul server/],
    ["a server by its flag", {}, ["agent", "-server"], /is a Consul server/],
    ["a script check in a file", { "etc/a.hcl": 'service { check { args = ["df"] } }' }, [], /a\.hcl has a script/],
    ["a registered script check", { "data/checks/0": "", "data/checks/1": storedCheck }, [], /ID disk\) has a script/],
    ["a watch with arguments", { "etc/a.hcl": 'watches = [{ args = ["reload"] }]' }, [], /a\.hcl has a watch with a/],
    ["a watch with a handler", { "etc/a.json": '{"Watches": [{"Handler": "reload"}]}' }, [], /a\.json has a watch/],
    ["an unknown data directory", {}, ["agent", "-data-dir=$DATA"], /cannot find the data directory/],
    ["an incomplete file", { "etc/a.hcl": "\nservice {" }, [], /cannot parse \S+a\.hcl from line 2/],
  ] as const;
  for (const [name, files, args, message] of rejected) {
    it(`rejects ${name}`, () => {
      const { status, stderr } = plan({ ...oldConfig, ...files }, args);

      match(stderr, message);
      equal(status, 1);
    });
  }
});
