// The test runner. test/plan.js decides which files run.
"use strict";
require("../lib/typescript-loader");
const { spawn } = require("child_process");
const { once } = require("events");
const { join } = require("path");
const { parseArgs } = require("util");
const { selectFiles } = require("./plan");
const { useFastTools } = require("./support/runner/fast-tools");
const { maxFiles } = require("./support/runner/schedule");
const { estimateSeconds, parseShard, readDurations, recordDuration, selectShard } = require("./support/runner/shards");
const { runSlowFiles } = require("./support/runner/slow-files");
const { selectTempRoot } = require("./support/runner/temp-root");

const usage = `usage: node test/run.js [SUITE|FILE]... [--core|--release|--weekly] [--shard I/N] [--list|--prepare|--record]

  SUITE      test (the default), system, engine or e2e
  FILE       a test file, such as local/restore or test/local/restore.test.ts
  --core     runs the part that CI runs; the default of \`npm test\`
  --release  runs every file, as before a release; the default otherwise
  --weekly   runs the same files with more seeds, sizes and combinations
  --shard    runs only the Ith of N parts, which take about equally long
  --record   saves the duration of each slow file that passes in test/durations.json, for --shard
  --list     prints the files instead of running them
  --prepare  only installs and builds the tools that the files need`;

const root = join(__dirname, "..");
const mocha = join(root, "node_modules/mocha/bin/mocha.js");
const prepareTools = ["--require", "./lib/typescript-loader.js", "test/support/runner/prepare-tools.ts"];

/** The mocked programs create many short-lived objects. With a larger young generation, V8 copies fewer of them. */
const workerFlags = ["--min-semi-space-size=64", "--max-semi-space-size=64"];

const interrupt = new AbortController();

/**
 * Runs Node.js, and terminates it if this process is interrupted.
 * @param {readonly string[]} args
 * @param {import("child_process").SpawnOptions} options
 * @returns {Promise<{ status: number, output: string }>} its exit code, and its stdout if that is a pipe
 */
async function runNode(args, options) {
  const child = spawn(process.execPath, args, { cwd: root, ...options });

  let output = "";
  child.stdout?.on("data", (text) => (output += text));

  const terminate = () => child.kill("SIGTERM");
  interrupt.signal.addEventListener("abort", terminate);
  const [status] = await once(child, "close");
  interrupt.signal.removeEventListener("abort", terminate);

  return { status: status ?? 1, output: output.trim() };
}

/** @returns the exit code, and the path of Consul as the output */
async function prepare(files) {
  console.log("== preparing tools");
  const needs = new Set(files.flatMap((file) => file.needs));
  return runNode([...prepareTools, ...needs], { stdio: ["inherit", "pipe", "inherit"] });
}

/** Most of these take less time than starting Node, so they share Mocha's workers. @returns whether all passed */
async function runQuickFiles(files, runMocha) {
  if (files.length === 0) return true;

  console.log(`== ${files.length} files, ${maxFiles} at a time`);
  const args = ["--parallel", `--jobs=${maxFiles}`, ...files.map(({ path }) => path)];
  return (await runMocha(args, "inherit", workerFlags, { TEST_PATCH_SDK: "true" })) === 0;
}

async function runFiles(files, scope, { record }) {
  const prepared = await prepare(files);
  if (prepared.status !== 0) return prepared.status;

  await useFastTools();
  // All tests use this Consul binary instead of searching for their own.
  const env = { ...process.env, CONSUL_BIN: prepared.output, TEST_SCOPE: scope };
  if (scope !== "weekly") env.TMPDIR = selectTempRoot();

  // Linux shares the CPU by session. In its own, a file's fake services are not starved by the other files.
  const runMocha = async (args, output, nodeFlags = [], extraEnv = {}) => {
    const options = { env: { ...env, ...extraEnv }, stdio: ["ignore", output, output], detached: output !== "inherit" };
    return (await runNode([...nodeFlags, mocha, ...args], options)).status;
  };

  const durations = readDurations();
  const quick = files.filter(({ tier }) => tier === "test");
  const slow = files
    .filter(({ tier }) => tier !== "test")
    .map((file) => ({ ...file, seconds: estimateSeconds(file, scope, durations) }));
  const onPassed = record ? (name, seconds) => recordDuration(name, scope, seconds) : undefined;
  const passed = [await runQuickFiles(quick, runMocha), await runSlowFiles(slow, runMocha, interrupt.signal, onPassed)];
  return passed.every(Boolean) ? 0 : 1;
}

/** @throws if the arguments are invalid */
function parseCommandLine() {
  const flag = { type: "boolean" };
  const options = {
    core: flag,
    release: flag,
    weekly: flag,
    list: flag,
    prepare: flag,
    record: flag,
    help: flag,
    shard: { type: "string" },
  };
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  const scopeFlags = ["core", "release", "weekly"].filter((name) => values[name]);
  if (scopeFlags.length > 1) throw new Error(`--${scopeFlags.join(" and --")} cannot be combined`);

  const selectors = positionals.length > 0 ? positionals : ["test"];
  const scope = scopeFlags[0] ?? (selectors.join() === "test" ? "core" : "release");
  const files = selectShard(selectFiles(selectors, scope), parseShard(values.shard ?? "1/1"), scope);
  return { flags: values, scope, files };
}

async function main() {
  let commandLine;
  try {
    commandLine = parseCommandLine();
  } catch (error) {
    console.error(`${error.message}\n\n${usage}`);
    return 2;
  }

  const { flags, scope, files } = commandLine;
  if (flags.help || flags.list) {
    console.log(flags.help ? usage : files.map(({ path }) => path).join("\n"));
    return 0;
  }

  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => interrupt.abort());
  const status = flags.prepare ? (await prepare(files)).status : await runFiles(files, scope, flags);
  return interrupt.signal.aborted ? 130 : status;
}

main().then((status) => (process.exitCode = status));
