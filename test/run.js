// `npm test`: the unit, program and local levels. Files of tests run side by side, for most of the local level is waiting;
// the files that measure how long something takes come after the others. With the argument `system` (`npm run test:system`):
// level system, then what takes longest of the local level, side by side. Plain JavaScript: it only starts mocha.
"use strict";
const { spawn } = require("child_process");
const { once } = require("events");
const { readdirSync } = require("fs");
const { availableParallelism } = require("os");
const { join } = require("path");

/** What takes longest is started first: it would be the last to end. */
const first = ["contents-command", "migration", "operations-tokens", "operations-ca", "operations-version", "restore"];
/** Minutes each: `npm run test:system` has them. */
const withSystem = [
  "faults",
  "operations-gossip",
  "migration-docker",
  "migration-five",
  "kube-changes",
  "contents",
  "contents-model",
  "contents-examples",
  "spring-app",
  "operations-move",
  "operations-expired",
  "lost-disks",
  "kube-expired",
  "python-app",
  "go-app",
  "node-app",
  "consul-template",
];
/** By hand: ten clusters, three at a time, that take one to seven minutes each. */
const byHand = ["matrix"];
/** What these print are times: no others run beside them. */
const measuring = ["kube-servers", "dns", "report"];
/** A local cluster needs a third of a core and half a gigabyte as a rule. */
const jobs = Math.min(8, 3 * availableParallelism());

const root = join(__dirname, "..");
const mocha = join(root, "node_modules/mocha/bin/mocha.js");
const all = readdirSync(join(root, "test/local")).flatMap((file) => /^(.*)\.test\.ts$/.exec(file)?.[1] ?? []);
const rest = all.filter((name) => ![...first, ...measuring, ...withSystem, ...byHand].includes(name));

function paths(names) {
  const missing = names.filter((name) => !all.includes(name));
  if (missing.length > 0) throw new Error(`not in test/local: ${missing.join(", ")}`);
  return names.map((name) => `test/local/${name}.test.ts`);
}

/** Files of level system, those with machines or the others. */
function system(wanted) {
  const files = readdirSync(join(root, "test/system")).filter((file) => file.endsWith(".test.ts"));
  const found = files.filter((file) => file.startsWith("machine") === (wanted === "machines"));
  return found.map((file) => `test/system/${file}`);
}

const sideBySide = (files, ...more) => [mocha, "--parallel", `--jobs=${files}`, ...more];
/** For each level its runs of mocha, each after the tools that it needs. */
const levels = {
  local: [
    {
      title: `side by side, ${jobs} files at a time`,
      tools: "local",
      args: [
        ...sideBySide(jobs, ...paths([...first, ...rest])),
        ...["test/program/**/*.test.ts", "test/unit/**/*.test.ts"],
      ],
    },
    { title: "what measures times, side by side", args: sideBySide(measuring.length, ...paths(measuring)) },
  ],
  system: [
    {
      // A machine of tests takes as much as a machine: two files have three of them each.
      title: "machines, two files at a time",
      tools: "machines",
      args: sideBySide(2, "--timeout=900000", ...system("machines")),
    },
    {
      title: "clusters, two files at a time",
      tools: "clusters",
      args: sideBySide(2, "--timeout=900000", ...system("others")),
    },
    {
      title: "the longest files of the local level, side by side",
      tools: "examples",
      args: sideBySide(3, ...paths(withSystem)),
    },
  ],
};

/** Runs Node, and hands an end that somebody wants on to it. @returns its exit code, 130 for such an end; and its output, where kept */
async function node(args, { env = process.env, keep = false } = {}) {
  const child = spawn(process.execPath, args, {
    cwd: root,
    env,
    stdio: ["inherit", keep ? "pipe" : "inherit", "inherit"],
  });
  let [output, interrupted] = ["", false];
  child.stdout?.on("data", (text) => (output += text));
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
    process.removeAllListeners(signal).once(signal, () => {
      interrupted = true;
      child.kill("SIGTERM");
    });
  }
  const [status] = await once(child, "close");
  return { status: interrupted ? 130 : (status ?? 1), output: output.trim() };
}

async function main(level) {
  const env = { ...process.env };
  let failed = 0;
  for (const { title, tools, args } of levels[level]) {
    // Tests that begin too late are skipped (watchdog.ts).
    if (tools !== undefined && !(Date.now() / 1000 > process.env.TESTS_END)) {
      console.log("== what the tests run");
      const { status, output } = await node(
        ["--require", "./lib/typescript-loader.js", "test/support/prepare-tools.ts", tools],
        {
          env,
          keep: true,
        },
      );
      if (status !== 0) return status;
      // One Consul for all tests, and no test looks for another one.
      env.CONSUL_BIN = output;
    }
    console.log(`== ${title}`);
    const { status } = await node(args, { env });
    if (status === 130) return status;
    failed ||= status;
  }
  return failed;
}

main(process.argv[2] ?? "local").then((status) => process.exit(status));
