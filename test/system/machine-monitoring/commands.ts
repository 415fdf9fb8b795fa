import assert from "assert/strict";
import { execFileSync } from "child_process";
import { delimiter, join } from "path";
import { gunzipSync } from "zlib";
import { createDebugCommand } from "../../../cli/commands/debug/command";
import { createStatusCommand } from "../../../cli/commands/status/command";
import type { Status } from "../../../cli/health/evaluate";
import { Command, renderInstanceCommand } from "../../../lib/consul/commands";
import { CommandResult } from "../../../lib/transport/transport";
import { testedVersion } from "../../support/runner/consul-binary";
import { fakePulumi } from "../../support/fakes/pulumi";
import { eventually } from "../../support/harness/health";
import { runCommand } from "../../support/cli/run-command";
import { itRunsConsulCommands, runConsul, runExec, runLogs, startLogs } from "../../support/cli/server-commands";
import { BootedServers } from "../../support/system/booted-servers";
import { MachineCloud } from "../../support/system/machine-cloud";
import { useTempDir } from "../../support/runner/temp-dir";

// Runs `status`, `debug`, `exec` and `logs` against machines booted from the program's user data. Commands run on them
// exactly as Cloud Assistant would run them.

/** Cloud Assistant truncates a command's output to this many bytes. */
const outputLimit = 24 * 1024;

class RecordingCloud extends MachineCloud {
  longestOutput = 0;
  /** Everything that commands printed, decompressed. Cloud Assistant stores this output. */
  printed = "";
  /** The text of every command, which Cloud Assistant also stores. */
  sent = "";

  override async run(ids: readonly string[], command: Command, seconds?: number) {
    this.sent += renderInstanceCommand(command);
    const results: ReadonlyMap<string, CommandResult> = await super.run(ids, command, seconds);
    for (const result of results.values()) {
      if (!("output" in result)) continue;
      this.longestOutput = Math.max(this.longestOutput, result.output.length);
      const isCompressed = /^[A-Za-z0-9+/]{60,}=*\n$/.test(result.output);
      this.printed += isCompressed ? gunzipSync(Buffer.from(result.output, "base64")).toString() : result.output;
    }
    return results;
  }
}

export function defineCommandTests(servers: BootedServers): void {
  const originalPath = process.env.PATH;
  const directory = useTempDir();
  let cloud: RecordingCloud;
  let managementToken = "";

  before(async () => {
    const { rawOutputs } = await servers.render();
    managementToken = String(rawOutputs.managementToken);
    fakePulumi(directory, servers.config, rawOutputs);
    process.env.PATH = `${directory}${delimiter}${originalPath ?? ""}`;

    cloud = new RecordingCloud(servers.machines);
    await servers.resetSnapshots();
  });

  after(() => {
    process.env.PATH = originalPath;
  });

  async function runStatus(...args: string[]) {
    let [out, error] = ["", ""];
    const write = (text: string) => void (out += text);
    const code = await runCommand(createStatusCommand(cloud), ["prod", ...args], write, (text) => void (error += text));
    assert.ok(!out.includes(managementToken));
    return { code, out, error };
  }

  async function getStatus() {
    const { code, out, error } = await runStatus("--json");
    assert.equal(error, "");
    return { code, ...(JSON.parse(out) as Status) };
  }

  /** Polls the status until `check` passes. A server that has just restarted is not healthy immediately. */
  async function waitForStatus(check: (status: Awaited<ReturnType<typeof getStatus>>) => void, tries = 20) {
    for (; ; tries--) {
      const status = await getStatus();
      try {
        check(status);
        return status;
      } catch (error) {
        if (tries === 0) throw error;
      }
    }
  }

  const getMachine = (name: string) =>
    servers.machines.find((machine) => machine.name === name) ?? assert.fail(`unknown machine: ${name}`);

  it("exits with 0 for a healthy cluster and reports each server's details", async () => {
    const {
      servers: reported,
      voters,
      leader,
      keys,
    } = await waitForStatus(({ problems, code }) => assert.deepEqual([problems, code], [[], 0]));

    assert.equal(voters, 3);
    assert.ok(reported.some(({ name }) => name === leader));
    for (const { name, id, state, version: runningVersion, certificate, memory, diskFree, mayGoDown } of reported) {
      assert.deepEqual(
        [id, state, runningVersion, mayGoDown],
        [`i-${name}`, "Running", testedVersion, { ok: true, reasons: [] }],
      );
      assert.equal(certificate?.daysLeft, 1094);
      assert.ok(memory?.limitBytes && memory.usedBytes > 2 ** 20 && memory.usedBytes < memory.limitBytes, name);
      assert.ok(diskFree !== undefined && diskFree > 0.5 && diskFree < 1, String(diskFree));
    }
    assert.deepEqual(
      keys.map(({ what }) => what),
      ["certificate authority 1", "gossip key"],
    );

    const { out } = await runStatus();
    console.log(out.replace(/^/gm, "      "));
    assert.ok(
      cloud.longestOutput > 1000 && cloud.longestOutput < outputLimit,
      `${cloud.longestOutput} bytes of output`,
    );
    console.log(`      longest output: ${cloud.longestOutput} bytes of ${outputLimit}`);
  });

  it("reports the last snapshot", async () => {
    assert.equal((await getStatus()).snapshots?.last, undefined);

    await servers.runOnAll("systemctl start consul-snapshot.service");
    const { snapshots, code } = await getStatus();

    assert.equal(code, 0);
    assert.equal(snapshots?.ageHours, 0);
    assert.ok(Math.abs(Date.parse(snapshots.newestFile ?? "") - Date.parse(snapshots.last ?? "")) < 60_000);
  });

  it("reports a failed systemd unit", async () => {
    await getMachine("consul-3").exec("systemd-run --unit=consul-broken --wait false");

    const { problems, code } = await getStatus();

    assert.equal(code, 1);
    assert.deepEqual(problems, [
      "systemd unit consul-broken.service failed on consul-3: " +
        "check `npm run logs -- consul-3 --unit consul-broken.service --stack prod`",
    ]);
    await getMachine("consul-3").run("systemctl reset-failed");
  });

  it("bundles every server's logs and state without secrets, and leaves no files on the servers", async () => {
    const server = getMachine("consul-1");
    // The watchdog creates and removes a file in each poll.
    const exclusions = "-not -path '*/systemd-private*' -not -path /run/consul-watchdog/stopped.probe";
    const listFiles = `find /tmp /var/tmp /run/consul* /root /dev/shm ${exclusions} | sort`;
    const secretFiles = "/etc/consul.management-token /etc/consul.d/secrets.json /etc/consul.d/server-key.pem";

    // Leak the secrets into the journal, as a careless operator or program might.
    await server.run(`systemd-run --wait --unit=consul-planted cat ${secretFiles} /etc/consul.acl/*`);
    const planted = await server.run(`cat ${secretFiles} /etc/consul.acl/*`);
    const secrets = [
      ...(planted
        .replace(/"AccessorID": *"[^"]*"/g, "")
        .match(/\b[0-9a-f-]{36}\b|"[A-Za-z0-9+/]{43}="|^[A-Za-z0-9+/=]{40,}$/gm) ?? []),
    ].map((text) => text.replaceAll('"', ""));
    assert.ok(secrets.length > 6, String(secrets.length));
    const journal = await server.journal("consul-planted.service");
    for (const secret of secrets) assert.ok(journal.includes(secret));

    const before = await server.run(listFiles);
    cloud.printed = "";

    const file = join(directory, "a.tar.gz");
    let [out, errorOutput] = ["", ""];
    const code = await runCommand(
      createDebugCommand(cloud),
      ["prod", "--output", file],
      (text) => (out += text),
      (text) => (errorOutput += text),
    );

    assert.equal(code, 0, errorOutput);

    const text = execFileSync("tar", ["-xzOf", file], { encoding: "utf8", maxBuffer: 1 << 28 });
    for (const secret of secrets) {
      assert.ok(!cloud.printed.includes(secret), "a secret is in the command output");
      assert.ok(!text.includes(secret), "a secret is in the archive");
    }
    assert.match(text, /consul-planted.*\[secret\]|\[secret\]/);

    for (const machine of servers.machines) {
      for (const part of ["journal", "boot", "units", "disk", "consul", "members", "self", "metrics"]) {
        assert.match(out, new RegExp(`^servers/${machine.name}/${part}\\.txt$`, "m"));
      }
    }
    const readPart = (part: string) =>
      execFileSync("tar", ["-xzOf", file, `a/servers/consul-1/${part}.txt`], { encoding: "utf8" });
    assert.match(readPart("journal"), /consul\[\d+\]: .*agent/);
    assert.match(readPart("units"), /consul\.service - Consul server consul-1/);
    assert.match(readPart("disk"), /\/opt\/consul/);
    assert.match(readPart("consul"), /^Consul v[^]*== operator\/raft\/configuration\n\{.*"Servers":/m);
    assert.equal(await server.run(listFiles), before);
  });

  const getTarget = () => ({ options: ["--stack", "prod"], cloud });

  describe("under write load", () => {
    const write = "while :; do consul kv put load/key $RANDOM >/dev/null; sleep 0.2; done";
    const token = "CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token";
    before(() => getMachine("consul-3").run(`systemd-run --unit=load --setenv=${token} bash -c '${write}'`));
    after(() => getMachine("consul-3").run("systemctl stop load"));

    itRunsConsulCommands(getTarget);

    it("exec keeps arguments and output out of Cloud Assistant's history, and leaves no files", async () => {
      await runConsul(getTarget(), ["kv", "put", "exec/hidden-key", "hidden-value"]);
      assert.equal((await runConsul(getTarget(), ["kv", "get", "exec/hidden-key"])).stdout, "hidden-value\n");

      assert.doesNotMatch(cloud.sent + cloud.printed, /hidden-/);
      assert.ok(!cloud.sent.includes(managementToken));
      for (const machine of servers.machines) {
        assert.equal(await machine.run("ls /run /tmp /var/tmp | grep -E 'consul-(exec|contents)' || :"), "");
      }
    });

    it("logs reads the journal of a unit, without secrets", async () => {
      const consul = await runLogs(getTarget(), "consul-1", "--lines", "5", "--since", "1h");
      assert.match(consul.stdout, /^(\d{4}-\S+Z \S+: .*\n){5}$/, consul.stderr);

      const planted = await runLogs(getTarget(), "consul-1", "--unit", "consul-planted", "--lines", "1000");
      assert.match(planted.stdout, /\[secret\]/);
      const key = await getMachine("consul-1").run("grep -v ^--- /etc/consul.d/server-key.pem");
      for (const secret of [managementToken, ...key.trim().split("\n")]) assert.ok(!planted.stdout.includes(secret));

      const empty = await runLogs(getTarget(), "consul-1", "--unit", "consul-absent");
      assert.deepEqual([empty.code, empty.stdout], [0, ""]);
    });

    it("logs follows a unit that keeps crashing, and prints each line once", async () => {
      const crash = "echo x >>/run/crashes; echo crash $(wc -l </run/crashes); sleep 0.5; exit 1";
      const restart = "-p Restart=always -p RestartSec=1 -p StartLimitIntervalSec=0";
      const server = getMachine("consul-2");
      await server.run(`echo '${crash}' >/run/crash.sh && systemd-run --unit=consul-crash ${restart} sh /run/crash.sh`);

      const { output, exited, interrupt } = startLogs(getTarget(), "consul-2", "--unit", "all", "--follow", "--json");
      const listCrashes = () => [...output.stdout.matchAll(/"message":"crash (\d+)"/g)].map(([, n]) => Number(n));
      await eventually("a crash is printed", () => assert.ok(listCrashes().length > 0, output.stderr));
      const expectedCount = listCrashes().length + 5;
      await eventually("five more are printed", () => assert.ok(listCrashes().length >= expectedCount));
      interrupt();
      await server.run("systemctl stop consul-crash; systemctl reset-failed");

      assert.equal(await exited, 130);
      const [first = 0] = listCrashes();
      assert.deepEqual(
        listCrashes(),
        listCrashes().map((_, i) => first + i),
      );
    });
  });

  it("reports a running instance on which Consul is stopped", async () => {
    await getMachine("consul-1").run("systemctl stop consul.service");

    const { problems, code } = await getStatus();

    assert.equal(code, 1);
    assert.match(problems.join(), /^consul-1 (has not started Consul yet|is running, but Consul is not responding)/);
    await runConsul(getTarget(), ["kv", "put", "exec/down", "written"]);
    assert.match((await runLogs(getTarget(), "consul-1")).stdout, /systemd\[1\]: Stopped /);

    await getMachine("consul-1").run("systemctl start consul.service");
    await waitForStatus((status) => assert.equal(status.code, 0));
  });

  it("exits with 1 and prints the start command if an instance is stopped", async () => {
    await cloud.power("i-consul-2", "stop");

    const { code, out } = await runStatus();

    console.log(out.replace(/^/gm, "      "));
    assert.equal(code, 1);
    const problem =
      /^- consul-2 \(i-consul-2\) is Stopped: start it: `aliyun ecs StartInstance --InstanceId i-consul-2`$/m;
    assert.match(out, problem);
    assert.match(out, /^prod .*UNHEALTHY, 1 problem\n/);
    assert.match(out, /^consul-1 is not safe to stop: consul-2 \(i-consul-2\) is Stopped/m);

    await runConsul(getTarget(), ["kv", "put", "exec/stopped", "written"]);
    const stopped = /consul-2 is not running \(Stopped\): start it with `aliyun ecs StartInstance /;
    assert.match((await runExec(getTarget(), ["--server", "consul-2", "consul", "members"])).stderr, stopped);
    assert.match((await runLogs(getTarget(), "consul-2")).stderr, stopped);

    await cloud.power("i-consul-2", "start");
    await waitForStatus((status) => assert.equal(status.code, 0));
  });
}
