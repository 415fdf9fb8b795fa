// Loaded first by every Node process of the tests: by Mocha through .mocharc.json, and by its children through
// NODE_OPTIONS (test-run.ts). The suites start Node thousands of times, mostly for a few seconds each.
"use strict";

// Optimizing code in so short a process costs more CPU time than it saves, so V8 waits until a function is much hotter.
// Later versions of Node do not have this flag. It comes first, because the compile cache is valid for one set of flags.
if (process.versions.node.startsWith("20.")) require("v8").setFlagsFromString("--interrupt-budget=2000000");

require("./compile-cache");
require("./lazy-sdk-imports");
require("./sdk-promise-stacks");
