import { equal, match, ok } from "assert/strict";
import { ChildProcess, spawn } from "child_process";
import { once } from "events";
import { readdirSync, readFileSync } from "fs";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { loopbackConfig } from "../../cli/local-cluster/supervisor";
import { programDir } from "../../cli/project/paths";
import { reservePrefix } from "../support/local/addresses";
import { createTempDir } from "../support/runner/temp-dir";
import { itWeekly } from "../support/runner/scope";

const prefix = reservePrefix();

/** How long a command may take to exit on a busy host. A node that does not exit is killed after 10 s. */
const exitTimeoutSeconds = 60;

describe("Ctrl-C", function () {
  this.timeout(600_000);
  let directory: string;
  beforeEach(() => (directory = createTempDir()));

  /** Starts an npm script. INTERRUPT_TEST in its environment identifies every process that it spawns. */
  function startScript(npmCommand: string, args: readonly string[], env: NodeJS.ProcessEnv = {}) {
    const child = spawn("npm", [...npmCommand.split(" "), "--silent", "--", ...args], {
      cwd: programDir,
      env: { ...process.env, ...env, INTERRUPT_TEST: directory },
      stdio: ["ignore", "pipe", "pipe"],
    });

    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (data: Buffer) => (output += data.toString()));

    const waitForOutput = async (pattern: RegExp) => {
      while (!pattern.test(output)) {
        ok(child.exitCode === null, `the command exited with ${child.exitCode ?? ""}: ${output}`);
        await sleep(50);
      }
    };
    return { child, waitForOutput, getOutput: () => output };
  }

  /** Returns the PID and command line of each process that the script started and that is still running. */
  const listSurvivors = () =>
    readdirSync("/proc").flatMap((pid) => {
      try {
        const isOurs = readFileSync(`/proc/${pid}/environ`, "utf8").includes(`INTERRUPT_TEST=${directory}`);
        if (!isOurs || readFileSync(`/proc/${pid}/stat`, "utf8").includes(") Z ")) return [];
        return [`${pid} ${readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ")}`];
      } catch {
        return []; // the process has exited, or the entry is not a PID
      }
    });

  /** Sends SIGINT, expects exit code 130, and waits until all of the script's processes have exited. */
  async function interrupt(child: ChildProcess, getOutput: () => string): Promise<void> {
    const interruptedAt = Date.now();
    const closed = once(child, "close");
    child.kill("SIGINT");

    const timeout = sleep(exitTimeoutSeconds * 1000, ["still running"]);
    const [status] = (await Promise.race([closed, timeout])) as [number | string];
    equal(status, 130, getOutput());

    for (let survivors = listSurvivors(); survivors.length > 0; survivors = listSurvivors()) {
      ok(Date.now() < interruptedAt + exitTimeoutSeconds * 1000, `still running: ${survivors.join("\n")}`);
      await sleep(100);
    }
  }

  const config = Object.entries(loopbackConfig(prefix)).flatMap(([key, value]) => ["--config", `${key}=${value}`]);

  it("stops `npm start` while the cluster is starting", async () => {
    const { child, waitForOutput, getOutput } = startScript("start", ["--dir", join(directory, "run"), ...config]);
    await waitForOutput(/\+ Start the servers/);
    await interrupt(child, getOutput);
  });

  it("stops a running drill", async () => {
    const { child, waitForOutput, getOutput } = startScript("run drill", ["leader"]);
    await waitForOutput(/1 of 20: writes resumed after/);
    await interrupt(child, getOutput);
  });

  for (const [bench, progressPattern] of [
    ["failover", /start 1 of 5, this program/],
    ["program", /1 of 3/],
  ] as const) {
    itWeekly(`stops a running ${bench} benchmark`, async () => {
      const { child, waitForOutput, getOutput } = startScript("run bench", [bench]);
      await waitForOutput(progressPattern);
      await interrupt(child, getOutput);
    });
  }

  it("stops the first build of Consul, which prints a time estimate and faster alternatives", async () => {
    const path = (process.env.PATH ?? "").split(":").filter((entry) => !entry.includes("consul"));
    const emptyCacheEnv = {
      PATH: path.join(":"),
      CONSUL_BIN: "",
      XDG_CACHE_HOME: join(directory, "cache"),
      GOCACHE: join(directory, "go"),
    };
    const unreachableMirror = ["--config", `downloadMirror=https://${prefix}.1:49151`];
    const { child, waitForOutput, getOutput } = startScript(
      "start",
      ["--dir", join(directory, "run"), ...config, ...unreachableMirror],
      emptyCacheEnv,
    );
    await waitForOutput(/building github.com\/hashicorp\/consul|not found on PATH/);
    await waitForOutput(/\d+ of \d+ packages compiled for consul/);

    match(getOutput(), /cannot download Consul from https:\/\/127\.\d+\.\d+\.1:49151\S* \(.*ECONNREFUSED/);
    match(getOutput(), /To skip the build, .* npm start -- --config downloadMirror=URL, .* CONSUL_BIN=FILE/);
    match(getOutput(), /\(first run only\): about \d+ (s|min) on \d+ cores/);

    await interrupt(child, getOutput);
    const tools = readdirSync(join(directory, "cache/consul-alicloud/tools"), { encoding: "utf8", recursive: true });
    equal(tools.length, 1, `expected only an empty directory: ${tools.join(", ")}`);
  });
});
