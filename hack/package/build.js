// Builds dist/ for the npm package: JavaScript, the public types, and the files that are read at run time. npm runs
// this as `prepare`, before it packs a tarball or installs from a git URL. A clone does not need dist/.
"use strict";
const { spawnSync } = require("child_process");
const { cpSync, readdirSync, readFileSync, rmSync } = require("fs");
const { dirname, join } = require("path");

const root = join(__dirname, "../..");
const dist = join(root, "dist");

const isPacking = process.env.npm_command === "pack" || process.env.npm_command === "publish";
const isGitInstall = process.env._PACOTE_NO_PREPARE_ !== undefined;

/** Copied as they are, in addition to the shell scripts under lib/. */
const assets = [
  "monitoring",
  "Pulumi.yaml",
  "Pulumi.local.yaml",
  "cli/commands/mirror/hashicorp.asc",
  "cli/tools/consul",
  "cli/tools/crane",
];

/** Returns a declaration file and all that it imports, transitively. */
function collectDeclarations(file, found = new Set()) {
  if (found.has(file)) return found;
  found.add(file);

  for (const [, path] of readFileSync(file, "utf8").matchAll(/from "(\.[^"]+)"/g)) {
    collectDeclarations(`${join(dirname(file), path)}.d.ts`, found);
  }
  return found;
}

function compile() {
  const tsc = require.resolve("typescript/bin/tsc");
  const { status } = spawnSync(process.execPath, [tsc, "-p", __dirname], { cwd: root, stdio: ["ignore", 2, 2] });
  if (status !== 0) throw new Error("failed to compile dist/; see the errors above");
}

function removePrivateDeclarations() {
  const publicDeclarations = collectDeclarations(join(dist, "stacks/component/index.d.ts"));

  for (const entry of readdirSync(dist, { recursive: true })) {
    const file = join(dist, entry);
    if (file.endsWith(".d.ts") && !publicDeclarations.has(file)) rmSync(file);
  }
}

function copyAssets() {
  require("../../lib/typescript-loader");
  const { isUserPath } = require("../user-folders");

  const scripts = readdirSync(join(root, "lib"), { recursive: true })
    .filter((name) => name.endsWith(".sh"))
    .map((name) => join("lib", name));

  for (const path of [...assets, ...scripts]) {
    cpSync(join(root, path), join(dist, path), { recursive: true, filter: (source) => !isUserPath(source) });
  }
}

if (isPacking || isGitInstall) {
  rmSync(dist, { recursive: true, force: true });
  compile();
  removePrivateDeclarations();
  copyAssets();
}
