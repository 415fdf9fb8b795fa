// Node tries five file names for a relative import of TypeScript, and the program has a thousand modules. Nearly every
// one has the extension of the file that imports it, so the tests try that first.
"use strict";
const { existsSync, realpathSync } = require("fs");
const Module = require("module");
const { extname, join } = require("path");

const resolveWithNode = Module._resolveFilename;

Module._resolveFilename = function (request, parent, isMain, options) {
  const extension = extname(parent?.filename ?? "");
  const isRelativeFile = /^\.\.?\/.*\w$/.test(request) && options?.paths === undefined;

  if (isRelativeFile && extension !== "") {
    const file = join(parent.filename, "..", request + extension);
    if (file in Module._cache) return file;
    if (existsSync(file)) return realpathSync.native(file);
  }
  return resolveWithNode.call(this, request, parent, isMain, options);
};
