// What reads TypeScript here: Sucrase, which keeps line numbers. A file is translated once, until it changes, and
// node_modules/.cache has the translations: Sucrase itself is slow to load. Plain JavaScript: it
// is there before any TypeScript can be read.
"use strict";
const { createHash } = require("crypto");
const { mkdirSync, readFileSync, renameSync, writeFileSync } = require("fs");
const { dirname, join, relative } = require("path");

/** The same function, whose answers for the files below `root` are kept in a directory. */
function remembering(translate, root, directory) {
  return (code, file) => {
    const path = relative(root, file);
    if (path.startsWith("..")) return translate(code, file);
    const keptFile = join(directory, path);
    // Stands before the translation, in one line with its beginning.
    const key = `/* ${createHash("sha256").update(code).digest("hex")} */`;
    try {
      const kept = readFileSync(keptFile, "utf8");
      if (kept.startsWith(key)) return kept;
    } catch {
      // Nothing is kept yet.
    }
    const translation = key + translate(code, file);
    try {
      mkdirSync(dirname(keptFile), { recursive: true });
      // Other processes read at any moment: they find all of a translation, or none.
      writeFileSync(`${keptFile}.${process.pid}`, translation);
      renameSync(`${keptFile}.${process.pid}`, keptFile);
    } catch {
      // Whoever may not write there translates each time.
    }
    return translation;
  };
}

const { version } = require("sucrase/package.json");
const root = join(__dirname, "..");
// From Node 22 on, what V8 makes of all JavaScript is kept too.
require("module").enableCompileCache?.(join(root, "node_modules/.cache/v8"));
const translated = remembering(
  (code, filePath) => require("sucrase").transform(code, { transforms: ["imports", "typescript"], filePath }).code,
  root,
  join(root, `node_modules/.cache/sucrase-${version}-plain`),
);
require.extensions[".ts"] = (module, file) => {
  // A shebang is valid only at the very start of a file, which is where the cache key goes.
  const source = readFileSync(file, "utf8").replace(/^#!/, "//");
  module._compile(translated(source, file), file);
};

module.exports = { remembering };
