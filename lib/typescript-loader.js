// Lets Node load TypeScript through Sucrase, which preserves line numbers. Sucrase is slow to load, so its output is
// cached in node_modules/.cache until the source changes.
"use strict";
const { createHash } = require("crypto");
const { mkdirSync, readFileSync, renameSync, writeFileSync } = require("fs");
const { dirname, join, relative } = require("path");

/** Wraps a transpiler with an on-disk cache for the files under `root`. */
function withDiskCache(transpile, root, directory) {
  return (code, file) => {
    const path = relative(root, file);
    if (path.startsWith("..")) return transpile(code, file);
    const cacheFile = join(directory, path);
    // The cache key shares the first line with the code, which keeps line numbers intact.
    const key = `/* ${createHash("sha256").update(code).digest("hex")} */`;
    try {
      const cached = readFileSync(cacheFile, "utf8");
      if (cached.startsWith(key)) return cached;
    } catch {
      // Not cached yet.
    }
    const output = key + transpile(code, file);
    try {
      mkdirSync(dirname(cacheFile), { recursive: true });
      // Write atomically, because other processes may be reading the cache.
      writeFileSync(`${cacheFile}.${process.pid}`, output);
      renameSync(`${cacheFile}.${process.pid}`, cacheFile);
    } catch {
      // With a read-only cache, transpile on every run.
    }
    return output;
  };
}

const { version } = require("sucrase/package.json");
const root = join(__dirname, "..");
// Node 22 and later can also cache V8's compiled code.
require("module").enableCompileCache?.(join(root, "node_modules/.cache/v8"));
const transpile = withDiskCache(
  (code, filePath) => require("sucrase").transform(code, { transforms: ["imports", "typescript"], filePath }).code,
  root,
  join(root, `node_modules/.cache/sucrase-${version}-plain`),
);
require.extensions[".ts"] = (module, file) => {
  // A shebang is valid only at the very start of a file, which is where the cache key goes.
  const source = readFileSync(file, "utf8").replace(/^#!/, "//");
  module._compile(transpile(source, file), file);
};

module.exports = { withDiskCache };
