// The test runner. Plain JavaScript, because it only starts other programs. test/plan.js decides which files run.
"use strict";
const { spawn } = require("child_process");
const { once } = require("events");
const { availableParallelism } = require("os");
const { join } = require("path");
const { parseArgs } = require("util");
const { selectFiles } = require("./plan");

const usage = `usage: node test/run.js [test|system|engine|e2e] [--core|--full] [--list|--prepare]

  --core     runs the part that CI runs; the default of \`npm test\`
  --full     runs everything; the default of the other suites
  --list     prints the files instead of running them
  --prepare  only installs and builds the tools that the files need`;

const suites = ["test", "system", "engine", "e2e"];

const cores = availableParallelism();

/**
 * How the files of each folder run. Folders with the same pool run together.
 * A local cluster typically needs a third of a core and half a gigabyte of memory. A simulated instance needs as many
 * resources as a real one, and some files boot three. The Pulumi engine keeps a core busy.
 */
const pools = [
  { folders: ["system"], jobs: 2, timeoutMinutes: 15 },
  { folders: ["local", "program", "unit"], jobs: Math.min(8, 3 * cores), timeoutMinutes: 5 },
  { folders: ["engine"], jobs: Math.min(4, cores + 1), timeoutMinutes: 5 },
  { folders: ["e2e"], jobs: 2, timeoutMinutes: 30 },
];

const interruptedStatus = 130;

const root = join(__dirname, "..");
const mocha = join(root, "node_modules/mocha/bin/mocha.js");
const prepareTools = ["--require", "./lib/typescript-loader.js", "test/support/prepare-tools.ts"];

/** Returns the title and the arguments of each Mocha run. */
function planRuns(files) {
  return pools.flatMap(({ folders, jobs, timeoutMinutes }) => {
    const inPool = files.filter(({ folder }) => folders.includes(folder));
    const command = [mocha, `--timeout=${timeoutMinutes}m`];

    const runs = inPool.filter(({ alone }) => alone).map(({ path }) => ({ title: path, args: [...command, path] }));

    const shared = inPool.filter(({ alone }) => !alone);
    if (shared.length > 0) {
      const sharedFolders = folders.filter((folder) => shared.some((file) => file.folder === folder));
      runs.unshift({
        title: `${shared.length} files of ${sharedFolders.join(", ")}, ${jobs} at a time`,
        args: [...command, "--parallel", `--jobs=${jobs}`, ...shared.map(({ path }) => path)],
      });
    }
    return runs;
  });
}

function listNeeds(files) {
  return [...new Set(files.flatMap(({ needs }) => needs))];
}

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

/** @returns the exit code, and the path of Consul as the output */
function prepare(files) {
  console.log("== preparing tools");
  return runNode([...prepareTools, ...listNeeds(files)], { captureOutput: true });
}

async function runSuite(files, scope) {
  const prepared = await prepare(files);
  if (prepared.status !== 0) return prepared.status;

  // All tests use this Consul binary instead of searching for their own.
  const env = { ...process.env, CONSUL_BIN: prepared.output, TEST_SCOPE: scope };

  let firstFailure = 0;
  for (const { title, args } of planRuns(files)) {
    console.log(`== ${title}`);
    const { status } = await runNode(args, { env });
    if (status === interruptedStatus) return status;
    firstFailure ||= status;
  }
  return firstFailure;
}

/** @returns undefined if the arguments are invalid */
function parseCommandLine() {
  try {
    const flag = { type: "boolean" };
    const options = { core: flag, full: flag, list: flag, prepare: flag };
    const { values, positionals } = parseArgs({ options, allowPositionals: true });
    const [suite = "test", ...extra] = positionals;
    if (!suites.includes(suite) || extra.length > 0 || (values.core && values.full)) return undefined;

    const isCore = values.core ?? (suite === "test" && !values.full);
    return { suite, scope: isCore ? "core" : "full", list: values.list, prepareOnly: values.prepare };
  } catch {
    return undefined;
  }
}

async function main() {
  const commandLine = parseCommandLine();
  if (commandLine === undefined) {
    console.error(usage);
    return process.argv.includes("--help") ? 0 : 2;
  }

  const { suite, scope, list, prepareOnly } = commandLine;
  const files = selectFiles(suite, scope);
  if (prepareOnly) return (await prepare(files)).status;
  if (!list) return runSuite(files, scope);

  console.log(files.map(({ path }) => path).join("\n"));
  return 0;
}

main().then((status) => (process.exitCode = status));
