import { deepEqual, match, ok } from "assert/strict";
import { execFile } from "child_process";
import { mkdtempSync } from "fs";
import { join } from "path";
import { promisify } from "util";
import { programDir } from "../../cli/project/paths";
import { findViolations } from "../support/alert-model/oracle";
import { listFiringRules } from "../support/alert-model/prometheus";
import type { RealHistory } from "../support/alert-model/real-cluster";
import { listMessages, Scenario, scenarios } from "../support/alert-model/scenarios";
import { installPromtool } from "../support/system/debian-packages";
import { installMissingTools } from "../support/system/rootfs";
import { skipFor } from "../support/runner/tools";
import { useTempDir } from "../support/runner/temp-dir";

/** The process namespace ends the servers, however the test ends. */
const unshareArgs = [
  "--net",
  "--pid",
  "--fork",
  "--kill-child",
  "--mount-proc",
  "sh",
  "-c",
  'ip link set lo up && exec "$@"',
  "sh",
];

// test/unit/lib/alerts/model.test.ts expects the same messages from the simulated cluster.
describe("alerts on real servers and the real clock", function () {
  this.timeout("20m");
  const directory = useTempDir();

  const runs = new Map<string, Promise<{ stdout: string; stderr: string }>>();

  function play(name: string): Promise<{ stdout: string; stderr: string }> {
    const script = join(__dirname, "../support/alert-model/real-cluster.ts");
    const command = [
      process.execPath,
      "--require",
      "./lib/typescript-loader.js",
      script,
      name,
      mkdtempSync(join(directory, "run-")),
    ];
    return promisify(execFile)("unshare", [...unshareArgs, ...command], { cwd: programDir, maxBuffer: Infinity });
  }

  async function checkMessages(name: keyof typeof scenarios): Promise<RealHistory> {
    const run = runs.get(name);
    ok(run);
    const { stdout, stderr } = await run;

    const history = JSON.parse(stdout) as RealHistory;
    const { timeline, expected, mayBeLate }: Scenario = scenarios[name];
    const messages = listMessages(history);
    deepEqual(
      messages,
      expected.filter((message) => message !== mayBeLate || messages.includes(message)),
      stderr,
    );
    deepEqual(findViolations(timeline, history), []);
    return history;
  }

  before(async function () {
    if (process.platform !== "linux" || process.getuid?.() !== 0) {
      skipFor(this, "network namespaces need root on Linux");
    }

    const missing = (await installMissingTools({ nft: "nftables", ip: "iproute2" })) ?? (await installPromtool());
    if (missing !== undefined) skipFor(this, missing);

    // The timelines mostly wait, and each has its own network.
    for (const name of Object.keys(scenarios)) runs.set(name, play(name));
    await Promise.allSettled(runs.values());
  });

  it("reports a dead server while a second one keeps crashing", async () => {
    const history = await checkMessages("a dead server and a second one that keeps crashing");

    deepEqual(await listFiringRules(history, directory), [
      "ConsulNoLeader",
      "ConsulServerDown server-3",
      "ConsulServerFlapping server-2",
    ]);
  });

  it("names a leader that accepts no connections, as `status` and Prometheus do", async () => {
    const history = await checkMessages("a leader that accepts no connections");
    const { messages, problems, names, heartbeats } = history;

    match(messages[0]?.summary ?? "", new RegExp(`the leader, ${names[0]},`));
    ok(heartbeats.every((at) => at < 30));
    match(problems[0] ?? "", new RegExp(`^${names[0]} is the leader, but .* cannot reach it`));
    deepEqual(await listFiringRules(history, directory), ["ConsulWritesFailing server-1"]);
  });

  it("reports one incident for a server that is cut off most of the time", async () => {
    const history = await checkMessages("a server that is cut off most of the time");

    deepEqual(await listFiringRules(history, directory), ["ConsulServerFlapping server-2"]);
  });

  it("sends nothing during a rolling update", async () => {
    deepEqual(await listFiringRules(await checkMessages("a rolling update"), directory), []);
  });
});
