// Installs the npm packages of a fresh clone before a command runs. Plain JavaScript, because nothing is installed yet.
"use strict";
const { spawnSync } = require("child_process");
const { readFileSync } = require("fs");
const { join } = require("path");

const root = join(__dirname, "..");

/**
 * Whether node_modules matches the lockfile, according to npm's record of what it installed.
 * @param omit "dev" to ignore development dependencies
 */
function isInstalled(directory = root, omit = "") {
  const packages = (...path) => JSON.parse(readFileSync(join(directory, ...path), "utf8")).packages;
  try {
    const installed = packages("node_modules", ".package-lock.json");
    return Object.entries(packages("package-lock.json")).every(
      ([path, { version, optional, dev }]) =>
        path === "" || optional || (dev && omit === "dev") || installed[path]?.version === version,
    );
  } catch {
    return false;
  }
}

/** Exits if Node is too old. */
function needNode() {
  const [major, minor] = process.versions.node.split(".").map(Number);
  const isSupported = major > 20 || (major === 20 && minor >= 19);
  if (!isSupported) {
    console.error(`Node ${process.versions.node} is too old: install Node >= 20.19`);
    process.exit(1);
  }
}

/** Runs `npm ci` in a directory unless it is up to date. Exits if that fails. */
function setUp(directory = root, omit = "") {
  needNode();
  if (isInstalled(directory, omit)) return;
  console.error("Installing packages with npm ci…");
  const npm = process.env.npm_execpath ? [process.execPath, process.env.npm_execpath] : ["npm"];
  // Install scripts are skipped: some would download plugins that only `pulumi up` needs.
  // The log level keeps npm's errors visible under `npm start --silent`.
  const args = [
    ...npm.slice(1),
    "ci",
    "--ignore-scripts",
    "--loglevel=notice",
    ...(omit === "" ? [] : [`--omit=${omit}`]),
  ];
  const { status, error } = spawnSync(npm[0], args, { cwd: directory, stdio: ["ignore", 2, 2] });
  if (status === 0) return;
  console.error(
    `npm ci failed${error ? ` (${error.message})` : ""}. See the errors above, and check that npm can reach its registry`,
  );
  process.exit(1);
}

module.exports = { isInstalled, needNode, setUp };
if (require.main === module) setUp(root, process.argv.includes("--omit=dev") ? "dev" : "");
