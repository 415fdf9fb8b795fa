// The Pulumi SDK captures a stack trace for each of its promises, which is a third of the time that the program takes
// under mocks. components/pulumi/stack-traces.ts can only skip the formatting. The tests also skip the capture.
"use strict";
const Module = require("module");
const { join } = require("path");

const debuggableFile = join(__dirname, "../../../node_modules/@pulumi/pulumi/runtime/debuggable.js");

function withoutStackTraces(call) {
  return (...args) => {
    const limit = Error.stackTraceLimit;
    // Unlike 0, this also skips `Error.prepareStackTrace`.
    Error.stackTraceLimit = undefined;
    try {
      return call(...args);
    } finally {
      Error.stackTraceLimit = limit;
    }
  };
}

// The SDK shows the traces only with this variable.
if (!process.env.PULUMI_DEBUG_PROMISE_LEAKS) {
  const loadWithNode = Module.prototype.load;

  Module.prototype.load = function (filename) {
    loadWithNode.call(this, filename);
    if (filename !== debuggableFile) return;

    this.exports.debuggablePromise = withoutStackTraces(this.exports.debuggablePromise);
  };
}
