// Builds dist/ for the npm package: JavaScript, the public types, and the files that are read at run time. npm runs
// this as `prepare`, before it packs a tarball or installs from a git URL. A clone does not need dist/.
"use strict";
const { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } = require("fs");
const { join } = require("path");

const root = join(__dirname, "../..");
const dist = join(root, "dist");

const isPacking = process.env.npm_command === "pack" || process.env.npm_command === "publish";
const isGitInstall = process.env._PACOTE_NO_PREPARE_ !== undefined;

/** Copied as they are, in addition to the scripts under lib/. */
const assets = [
  "monitoring",
  "policy/PulumiPolicy.yaml",
  "Pulumi.yaml",
  "Pulumi.local.yaml",
  "cli/commands/mirror/hashicorp.asc",
  "cli/tools/consul",
  "cli/tools/crane",
  "lib/consul/service-patterns.ts",
  "lib/controller/runtime",
  "lib/node-cache/nginx",
];

function copyAssets() {
  require("../../lib/typescript-loader");
  const { isUserPath } = require("../user-folders");

  const scripts = readdirSync(join(root, "lib"), { recursive: true })
    .filter((name) => /\.(sh|py)$/.test(name))
    .map((name) => join("lib", name));

  for (const path of [...assets, ...scripts]) {
    cpSync(join(root, path), join(dist, path), { recursive: true, filter: (source) => !isUserPath(source) });
  }
}

/** `rotate` copies this file into the user's project, which has no schema at that path. */
function removeSchemaComment() {
  const file = join(dist, "Pulumi.local.yaml");
  writeFileSync(file, readFileSync(file, "utf8").replace(/^# yaml-language-server: .*\r?\n/, ""));
}

/** Pulumi reads a policy pack's version and entry point from its own package.json. */
function writePolicyManifest() {
  const manifest = { ...require("../../policy/package.json"), main: "index.js" };
  writeFileSync(join(dist, "policy/package.json"), `${JSON.stringify(manifest, null, 2)}\n`);
}

if (isPacking || isGitInstall) {
  rmSync(dist, { recursive: true, force: true });
  require("./compile").compile(root, dist);
  copyAssets();
  removeSchemaComment();
  writePolicyManifest();
}
