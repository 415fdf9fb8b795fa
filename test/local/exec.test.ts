import { deepEqual, equal, match, ok } from "assert/strict";
import { spawn } from "child_process";
import { randomBytes } from "crypto";
import { once } from "events";
import { appendFileSync, existsSync, readFileSync } from "fs";
import { join } from "path";
import { text as readText } from "stream/consumers";
import { programDir } from "../../cli/project/paths";
import { eventually, waitUntilHealthy } from "../support/harness/health";
import { LoadGenerator } from "../support/harness/load";
import { useCluster } from "../support/local/cluster";
import { itRunsConsulCommands, runConsul, runExec, runLogs, startLogs } from "../support/cli/server-commands";

describe("exec and logs, on a local cluster under write load", function () {
  this.timeout(600_000);
  const cluster = useCluster({ agents: 3 });
  const { tempDir: directory } = cluster;
  const target = { options: ["--stack", "local", ...cluster.cliOptions] };
  let load: LoadGenerator | undefined;

  before(async function () {
    await waitUntilHealthy(cluster);
    load = new LoadGenerator(100, (n) => cluster.api("agent-1").put(`kv/load/${n % 100}`, String(n)));
  });
  after(async () => {
    await load?.stop();
  });

  itRunsConsulCommands(() => target);

  it("exec imports and exports more than one slice of output", async () => {
    const entries = Array.from({ length: 12 }, (_, i) => ({
      key: `large/${String(i).padStart(2, "0")}`,
      flags: 0,
      value: randomBytes(300_000).toString("base64"),
    }));
    await runConsul(target, ["kv", "import", "-"], Buffer.from(JSON.stringify(entries)));

    const { stdout } = await runConsul(target, ["kv", "export", "large/"]);

    ok(stdout.length > 4 << 20);
    ok(JSON.stringify(JSON.parse(stdout)) === JSON.stringify(entries));
  });

  it("exec prints JSON only if --json comes before the command", async () => {
    const { stdout } = await runExec(target, ["--json", "--server", "server-2", "--", "consul", "version"]);
    const { stdout: version, ...result } = JSON.parse(stdout) as Record<string, unknown>;
    match(String(version), /^Consul v/);
    deepEqual(result, { ok: true, server: "server-2", exitCode: 0, encoding: "utf8", stderr: "", files: [] });

    const failed = await runExec(target, ["--server", "nope", "consul", "kv", "put", "a", "--json"]);
    deepEqual(
      [failed.code, failed.stdout, failed.stderr],
      [2, "", 'exec: unknown server "nope". The servers are server-1, server-2, server-3\n'],
    );
  });

  it("npm run exec stops the command on Ctrl-C, and prints its output so far", async () => {
    const pidFile = join(directory, "pid");
    const handler = `echo started; echo $PPID >'${pidFile}'`;
    const watch = ["consul", "watch", "-type=key", "-key=a", handler];
    const args = ["run", "--silent", "exec", "--", ...target.options, ...watch];
    const child = spawn("npm", args, { cwd: programDir, detached: true });
    const outputs = Promise.all([readText(child.stdout), readText(child.stderr)]);

    await eventually("the watch fires", () => ok(existsSync(pidFile) && readFileSync(pidFile).length > 0));
    process.kill(-Number(child.pid), "SIGINT");
    const [code] = (await once(child, "exit")) as [number];

    const [stdout, stderr] = await outputs;
    equal(code, 130, stderr);
    match(stdout, /^started$/m);
    match(stderr, /^exec: (stopped|interrupted:) the command on server-\d/m);
    ok(!isRunning(Number(readFileSync(pidFile, "utf8"))));
  });

  it("logs follows a log, and redacts secrets", async () => {
    const { output, exited, interrupt } = startLogs(target, "server-2", "--lines", "3", "--follow", "--json");
    await eventually("the last lines are printed", () => ok(output.stdout !== "", output.stderr));

    appendFileSync(cluster.logFile("server-2"), `planted ${cluster.managementToken}\n`);
    await eventually("the new line is printed", () => match(output.stdout, /"message":"planted \[secret\]"/));
    interrupt();

    equal(await exited, 130);
    match(output.stdout, /^\{"server":"server-2","time":"\d{4}-[^"]+Z","message":/);
  });

  it("exec skips a server that is hung or down, and logs still reads its log", async () => {
    const selectServer = async () => {
      const { stdout } = await runExec(target, ["--json", "--", "consul", "version"]);
      return (JSON.parse(stdout) as { server: string }).server;
    };

    cluster.pause("server-1");
    match(await selectServer(), /^server-[23]$/);
    cluster.resume("server-1");
    await cluster.kill("server-1");

    await runConsul(target, ["kv", "put", "exec/down", "written"]);
    const chosen = await runExec(target, ["--server", "server-1", "--", "consul", "members"]);
    equal(chosen.code, 2);
    match(
      chosen.stderr,
      /^exec: server-1 is not running \(Ended\): start it with `.* restart server-1 --stack local`\n$/,
    );

    const { code, stdout } = await runLogs(target, "server-1", "--since", "1h", "--lines", "5");
    deepEqual([code, stdout.split("\n").length], [0, 6]);
  });

  it("exec runs on the last server without a leader, and fails if none is left", async () => {
    await cluster.kill("server-2");
    match((await runConsul(target, ["members"])).stdout, /^server-3 .* alive /m);

    await cluster.kill("server-3");
    const { code, stderr } = await runExec(target, ["--", "consul", "members"]);
    equal(code, 2);
    match(stderr, /^exec: no server accepts commands:\n- server-1 is not running/);
  });
});

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
