// Makes dist/ for the package: JavaScript, types of what the package gives, and the files that are read at run time. npm runs
// this by `prepare`, before it packs a tarball and where somebody installs the package by its git URL. A clone needs no dist/.
"use strict";
const { spawnSync } = require("child_process");
const { copyFileSync, cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync } = require("fs");
const { dirname, join } = require("path");

const root = join(__dirname, "..");
const dist = join(root, "dist");

/** Whether npm packs, or installs by a git URL: then it sets the second variable. */
const packs = process.env.npm_command === "pack" || process.env.npm_command === "publish";
const byGit = process.env._PACOTE_NO_PREPARE_ !== undefined;

/** Files that the program reads at run time, and plain JavaScript. */
const read = [
  ...["monitoring", "Pulumi.yaml", "Pulumi.local.yaml", "local/pulumi.js", "local/mirror/hashicorp.asc"],
  ...["tools/consul/go.mod", "tools/consul/go.sum", "tools/consul/tools.go"],
];

/** The files with types that a file with types needs, itself included. */
function typesOf(file, seen = new Set()) {
  if (seen.has(file)) return seen;
  seen.add(file);
  for (const [, path] of readFileSync(file, "utf8").matchAll(/from "(\.[^"]+)"/g)) {
    typesOf(`${join(dirname(file), path)}.d.ts`, seen);
  }
  return seen;
}

function build() {
  require("../local/typescript");
  const { isUserPath } = require("../local/user-folders");
  const filter = (path) => !isUserPath(path);

  rmSync(dist, { recursive: true, force: true });
  const tsc = require.resolve("typescript/bin/tsc");
  const { status } = spawnSync(process.execPath, [tsc, "-p", __dirname], { cwd: root, stdio: ["ignore", 2, 2] });
  if (status !== 0) throw new Error("dist/ cannot be made: see above");
  const types = typesOf(join(dist, "library/index.d.ts"));
  for (const entry of readdirSync(dist, { recursive: true })) {
    const file = join(dist, entry);
    if (file.endsWith(".d.ts") && !types.has(file)) rmSync(file);
  }
  for (const path of read) cpSync(join(root, path), join(dist, path), { recursive: true, filter });
  for (const folder of ["consul", "lib", "operate"].filter((name) => existsSync(join(root, name)))) {
    for (const name of readdirSync(join(root, folder), { recursive: true }).filter((name) => name.endsWith(".sh"))) {
      if (isUserPath(join(folder, name))) continue;
      mkdirSync(dirname(join(dist, folder, name)), { recursive: true });
      copyFileSync(join(root, folder, name), join(dist, folder, name));
    }
  }
}

if (packs || byGit) build();
