// The test runner. Plain JavaScript, because it only starts Mocha.
//
//   node test/run.js          `npm test`: the unit, program and local suites. Files run in parallel, because the local
//                             suite mostly waits. Timing-sensitive files run afterwards.
//   node test/run.js system   `npm run test:system`: the system suite, then the slowest files of the local suite.
"use strict";
const { spawn } = require("child_process");
const { once } = require("events");
const { readdirSync } = require("fs");
const { availableParallelism } = require("os");
const { join } = require("path");

/** The longest files of `npm test`. They start first, so that they do not finish last. */
const startFirst = [
  "contents-command",
  "migration",
  "operations-tokens",
  "operations-ca",
  "operations-version",
  "restore",
];

/** These take minutes each, so they run in `npm run test:system`. */
const slow = [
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

/** Only run manually: ten clusters, three at a time, that take one to seven minutes each. */
const manual = ["matrix"];

/** These report durations, so no other files run at the same time. */
const timingSensitive = ["kube-servers", "dns", "html-report"];

/** A local cluster typically needs a third of a core and half a gigabyte of memory. */
const jobs = Math.min(8, 3 * availableParallelism());

const interruptedStatus = 130;

const root = join(__dirname, "..");
const mocha = join(root, "node_modules/mocha/bin/mocha.js");
const localTests = readdirSync(join(root, "test/local")).flatMap((file) => /^(.*)\.test\.ts$/.exec(file)?.[1] ?? []);
const unlisted = localTests.filter((name) => ![...startFirst, ...timingSensitive, ...slow, ...manual].includes(name));

function resolveLocalFiles(names) {
  const missing = names.filter((name) => !localTests.includes(name));
  if (missing.length > 0) throw new Error(`not in test/local: ${missing.join(", ")}`);

  return names.map((name) => `test/local/${name}.test.ts`);
}

/** Lists either the system tests that boot instances, or all the others. */
function listSystemFiles({ bootsInstances }) {
  return readdirSync(join(root, "test/system"))
    .filter((file) => file.endsWith(".test.ts") && file.startsWith("machine") === bootsInstances)
    .map((file) => `test/system/${file}`);
}

function buildParallelArgs(jobCount, ...args) {
  return [mocha, "--parallel", `--jobs=${jobCount}`, ...args];
}

/** The Mocha runs for each command line argument. `tools` is the tool set to prepare first. */
const stages = {
  local: [
    {
      title: `unit, program and local suites, ${jobs} files at a time`,
      tools: "local",
      args: buildParallelArgs(
        jobs,
        ...resolveLocalFiles([...startFirst, ...unlisted]),
        "test/program/**/*.test.ts",
        "test/unit/**/*.test.ts",
      ),
    },
    {
      title: "timing-sensitive tests, in parallel",
      args: buildParallelArgs(timingSensitive.length, ...resolveLocalFiles(timingSensitive)),
    },
  ],
  system: [
    {
      // A simulated instance needs as many resources as a real one, and two of the files boot three each.
      title: "instance tests, two files at a time",
      tools: "machines",
      args: buildParallelArgs(2, "--timeout=900000", ...listSystemFiles({ bootsInstances: true })),
    },
    {
      title: "cluster tests, two files at a time",
      tools: "clusters",
      args: buildParallelArgs(2, "--timeout=900000", ...listSystemFiles({ bootsInstances: false })),
    },
    {
      title: "slowest files of the local suite, three at a time",
      tools: "examples",
      args: buildParallelArgs(3, ...resolveLocalFiles(slow)),
    },
  ],
};

/**
 * Runs Node.js, and terminates it if this process is interrupted.
 * @returns its exit code, or 130 after an interrupt, and its stdout if captured
 */
async function runNode(args, { env = process.env, captureOutput = false } = {}) {
  const child = spawn(process.execPath, args, {
    cwd: root,
    env,
    stdio: ["inherit", captureOutput ? "pipe" : "inherit", "inherit"],
  });

  let output = "";
  child.stdout?.on("data", (text) => (output += text));

  let interrupted = false;
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
    process.removeAllListeners(signal).once(signal, () => {
      interrupted = true;
      child.kill("SIGTERM");
    });
  }

  const [status] = await once(child, "close");
  return { status: interrupted ? interruptedStatus : (status ?? 1), output: output.trim() };
}

async function main(suite) {
  const env = { ...process.env };
  let firstFailure = 0;

  for (const { title, tools, args } of stages[suite]) {
    // After the deadline, support/mocha-hooks.ts skips every test, so no tools are needed.
    const isPastDeadline = Date.now() / 1000 > process.env.TESTS_END;
    if (tools !== undefined && !isPastDeadline) {
      console.log("== preparing tools");
      const prepareArgs = ["--require", "./lib/typescript-loader.js", "test/support/prepare-tools.ts", tools];
      const { status, output } = await runNode(prepareArgs, { env, captureOutput: true });
      if (status !== 0) return status;

      // All tests use this binary instead of searching for their own.
      env.CONSUL_BIN = output;
    }

    console.log(`== ${title}`);
    const { status } = await runNode(args, { env });
    if (status === interruptedStatus) return status;
    firstFailure ||= status;
  }
  return firstFailure;
}

main(process.argv[2] ?? "local").then((status) => process.exit(status));
