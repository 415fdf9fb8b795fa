// Runs Prettier or tsc without the user's folders. Neither tool can compute exclusions in its own configuration.
// Usage: node hack/lint.js prettier|tsc [ARGUMENT...]
"use strict";
const { spawnSync } = require("child_process");
const { mkdirSync, writeFileSync } = require("fs");
const { dirname, join } = require("path");

require("../lib/typescript-loader");
const { findUserFolders, userFolderGlobs } = require("./user-folders");

const root = join(__dirname, "..");

/** @returns {string[]} */
function prettierCommand() {
  return [require.resolve("prettier/bin/prettier.cjs"), ...userFolderGlobs().map((glob) => `!${glob}`)];
}

/** @returns {string[]} */
function tscCommand() {
  const file = join(root, ".cache/tsconfig.json");
  const exclude = findUserFolders().map((folder) => `../${folder}`);

  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, JSON.stringify({ extends: "../tsconfig.json", exclude }));

  return [join(root, "node_modules/typescript-native/bin/tsc"), "--project", file];
}

const [tool, ...args] = process.argv.slice(2);

try {
  if (tool !== "prettier" && tool !== "tsc") throw new Error("usage: node hack/lint.js prettier|tsc [ARGUMENT...]");

  const command = tool === "prettier" ? prettierCommand() : tscCommand();
  const { status } = spawnSync(process.execPath, [...command, ...args], { cwd: root, stdio: "inherit" });
  process.exitCode = status ?? 1;
} catch (error) {
  console.error(error.message);
  process.exitCode = 2;
}
