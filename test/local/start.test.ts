import { deepEqual, equal, match, notEqual, ok } from "assert/strict";
import { ChildProcess, exec, spawn } from "child_process";
import { once } from "events";
import { existsSync, readdirSync, readFileSync } from "fs";
import { join } from "path";
import { promisify } from "util";
import { loopbackConfig } from "../../cli/local-cluster/supervisor";
import { programDir } from "../../cli/project/paths";
import { eventually } from "../support/harness/health";
import { writeFiles } from "../support/project/files";
import { reservePrefix } from "../support/local/addresses";
import { createTempDir } from "../support/runner/temp-dir";

const prefix = reservePrefix();

interface Overview {
  members: { name: string; role: string; address: string; status: string; pid: number }[];
  ui: string;
  tokenFile: string;
}

describe("npm start", function () {
  this.timeout(600_000);
  let dir: string;
  let children: ChildProcess[];
  beforeEach(() => {
    dir = createTempDir();
    children = [];
  });
  afterEach(async () => {
    for (const child of children) {
      child.kill("SIGTERM");
      if (child.exitCode === null && child.signalCode === null) await once(child, "exit");
    }
  });

  const config = Object.entries(loopbackConfig(prefix)).flatMap(([key, value]) => ["--config", `${key}=${value}`]);

  /** Runs `npm start` as a user would, with its own directory and loopback addresses. */
  function npmStart(...options: string[]) {
    const args = ["start", "--silent", "--", "--dir", join(dir, "run"), ...config, ...options];
    const child = spawn("npm", args, { cwd: programDir, stdio: ["ignore", "pipe", "pipe"] });
    children.push(child);

    const output = { stdout: "", stderr: "" };
    child.stdout.on("data", (data: Buffer) => (output.stdout += data.toString()));
    child.stderr.on("data", (data: Buffer) => (output.stderr += data.toString()));
    const exited = once(child, "close").then(([status]) => status as number | null);

    const waitForOutput = async (pattern: RegExp) => {
      while (!pattern.test(output.stdout)) {
        if (child.exitCode !== null) {
          throw new Error(`npm start exited with code ${child.exitCode}: ${output.stdout}${output.stderr}`);
        }
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
    };
    return { child, output, exited, waitForOutput };
  }

  const isAlive = (pid: number) => {
    try {
      process.kill(pid, 0);
      return true;
    } catch {
      return false;
    }
  };

  it("--check --json reports the results, and leaves no process or file behind", async () => {
    const { output, exited } = npmStart("--check", "--json");
    equal(await exited, 0, output.stderr);

    const report = JSON.parse(output.stdout) as Overview & { ok: boolean; seconds: number; checks: { ok: boolean }[] };
    ok(report.ok && report.seconds > 0);
    deepEqual(
      report.checks.map((check) => check.ok),
      [true, true, true, true, true],
    );
    equal(report.members.length, 6);
    for (const { pid } of report.members) ok(!isAlive(pid));
    ok(!existsSync(join(dir, "run")));
    match(output.stderr, /^\+ Start the servers: leader server-\d$/m);
  });

  it("--check syncs a contents folder, and keeps the user's files in --dir", async () => {
    writeFiles(dir, { "run/notes/keys": "mine" });
    const { output, exited } = npmStart("--check", "--config", "consul:contents=examples/contents");
    equal(await exited, 0, output.stderr);
    match(output.stderr, /Sync examples\/contents: 5 added/);
    deepEqual(readdirSync(join(dir, "run")), [".gitignore", "notes"]);
  });

  it("prints the members, UI address, token file and working commands, and stops all nodes on Ctrl-C", async () => {
    const { child, output, exited, waitForOutput } = npmStart();
    await waitForOutput(/Press Ctrl-C to stop/);

    const token = readFileSync(join(dir, "run", "management-token"), "utf8");
    match(token, /^[0-9a-f-]{36}$/);
    ok(!(output.stdout + output.stderr).includes(token), "the token was printed");
    const pids = [
      ...output.stdout.matchAll(/^(?:server|agent)-\d +(?:leader|server|agent) +127\.\d+\.\d+\.\d+ +alive +(\d+)$/gm),
    ];
    equal(pids.length, 6, output.stdout);
    equal(output.stdout.match(/ leader /g)?.length, 1);

    const ui = /^UI +(\S+)$/m.exec(output.stdout)?.[1] ?? "";
    match(await (await fetch(`${ui}/`)).text(), /<title>Consul/);
    const commands = output.stdout.split("\n").filter((line) => line.includes("CONSUL_HTTP_TOKEN_FILE="));
    equal(commands.length, 2);
    // The agent that these commands query may have missed a gossip message.
    await eventually("the commands do not list every node", async () => {
      const [members, peers] = await Promise.all(commands.map((command) => promisify(exec)(command)));
      equal(members?.stdout.match(/ alive /g)?.length, 6, members?.stdout);
      equal(peers?.stdout.match(/ true /g)?.length, 3, peers?.stdout);
    });

    child.kill("SIGINT");
    equal(await exited, 0);
    for (const [, pid] of pids) ok(!isAlive(Number(pid)));
  });

  it("kills the orphaned nodes of a killed supervisor, and keeps the keys", async () => {
    const first = npmStart("--json");
    await first.waitForOutput(/\n}\n$/);
    const before = JSON.parse(first.output.stdout) as Overview;
    const token = readFileSync(before.tokenFile, "utf8");
    const { supervisor } = JSON.parse(readFileSync(join(dir, "run", "run.json"), "utf8")) as {
      supervisor: { pid: number };
    };
    process.kill(supervisor.pid, "SIGKILL");
    await first.exited;
    for (const { pid } of before.members) ok(isAlive(pid));

    const second = npmStart("--json");
    await second.waitForOutput(/\n}\n$/);
    match(second.output.stderr, /killed 6 orphaned nodes from an earlier run/);
    for (const { pid } of before.members) ok(!isAlive(pid));
    equal(readFileSync(before.tokenFile, "utf8"), token);

    // The nodes also stop if npm dies without forwarding a signal, as when its terminal window is closed.
    const members = (JSON.parse(second.output.stdout) as Overview).members;
    second.child.kill("SIGKILL");
    await second.exited;
    for (const { pid } of members) ok(!isAlive(pid));

    const third = npmStart("--reset", "--json");
    await third.waitForOutput(/\n}\n$/);
    notEqual(readFileSync(before.tokenFile, "utf8"), token);
  });

  it("reports errors without a stack trace, and exits with a non-zero code", async () => {
    const cases: [options: string[], env: NodeJS.ProcessEnv, exitCode: number, message: RegExp][] = [
      [["--nope"], {}, 2, /^start: unknown option '--nope'\nRun `.*start.* --help` for usage\.$/m],
      [
        ["--config", "version"],
        {},
        2,
        /^start: option '-c, --config <key=value>' argument 'version' is invalid\. Expected KEY=VALUE\.$/m,
      ],
      [
        ["--config", "version=1.19"],
        {},
        1,
        /^start: 1 invalid setting; nothing was created:\n {2}consul:version: "1.19" - /m,
      ],
      [["--stack", "prod"], {}, 1, /^start: there is no local provider for the function alicloud:/m],
      [config, { CONSUL_BIN: "/bin/nothing" }, 1, /^start: CONSUL_BIN=\/bin\/nothing cannot be run \(no such file\)/m],
    ];

    for (const [options, env, exitCode, message] of cases) {
      const args = ["cli/bin.js", "start", "--dir", join(dir, "run"), ...options];
      const child = spawn("node", args, { cwd: programDir, env: { ...process.env, ...env } });
      let error = "";
      child.stderr.on("data", (data: Buffer) => (error += data.toString()));
      const [status] = (await once(child, "close")) as [number];

      equal(status, exitCode);
      match(error, message);
      ok(!error.includes("    at "), error);
    }
  });
});
