// Caches the compiled code of this checkout's packages on Node 20, as later versions can themselves. The suites start
// Node hundreds of times, and it would compile the Pulumi SDK in each.
"use strict";
const { createHash } = require("crypto");
const { mkdirSync, readFileSync, renameSync, statSync, writeFileSync } = require("fs");
const Module = require("module");
const { basename, dirname, join } = require("path");
const { cachedDataVersionTag } = require("v8");
const { Script } = require("vm");

/** A smaller module compiles in less time than it takes to read its cache. */
const minSourceLength = 2000;
const packages = join(__dirname, "../../../node_modules/");
const directory = join(packages, ".cache", `v8-${cachedDataVersionTag()}`);

/** @type {Map<string, Script>} by cache file */
const uncached = new Map();

/** @returns {Buffer | undefined} */
function readCache(file) {
  try {
    return readFileSync(file);
  } catch {
    return undefined;
  }
}

/** @returns {Script | undefined} undefined if the module must be left to Node */
function compile(source, filename) {
  if (!filename.startsWith(packages) || source.length < minSourceLength) return undefined;
  // A script cannot use `import()`. TypeScript, which the SDK loads, has that only in its messages.
  if (basename(filename) !== "typescript.js" && /\bimport\(/.test(source)) return undefined;

  const version = `${filename} ${statSync(filename).mtimeMs} ${source.length}`;
  const cacheFile = join(directory, createHash("sha256").update(version).digest("hex"));
  const cachedData = readCache(cacheFile);
  try {
    const script = new Script(Module.wrap(source), { filename, cachedData });
    if (cachedData === undefined || script.cachedDataRejected) uncached.set(cacheFile, script);
    return script;
  } catch {
    // An ES module, a shebang or a syntax error.
    return undefined;
  }
}

/** At exit, the data also covers the functions that V8 compiles on their first call. */
function writeCache() {
  try {
    mkdirSync(directory, { recursive: true });
    for (const [file, script] of uncached) {
      writeFileSync(`${file}.${process.pid}`, script.createCachedData());
      renameSync(`${file}.${process.pid}`, file);
    }
  } catch {
    // The process runs as another user.
  }
}

if (Module.enableCompileCache === undefined) {
  const compileWithNode = Module.prototype._compile;

  Module.prototype._compile = function (source, filename, ...rest) {
    const script = compile(source, filename);
    if (script === undefined) return compileWithNode.call(this, source, filename, ...rest);

    const args = [this.exports, Module.createRequire(filename), this, filename, dirname(filename)];
    return script.runInThisContext().apply(this.exports, args);
  };
  process.on("exit", writeCache);
}
