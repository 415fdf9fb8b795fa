// Loaded first by every Node process of the tests: by Mocha through .mocharc.json, and by its children through
// NODE_OPTIONS (test-run.ts). The suites start Node thousands of times, mostly for a few seconds each.
"use strict";

const v8Flags = [
  // Optimizing code in so short a process costs more CPU time than it saves, so V8 waits until a function is much hotter.
  "--interrupt-budget=2000000",
  // Most objects that a process creates while it loads stay alive, so early collections are wasted.
  "--semi-space-growth-factor=16",
];

// Later versions of Node have other flags. They come first, because the compile cache is valid for one set of flags.
if (process.versions.node.startsWith("20.")) require("v8").setFlagsFromString(v8Flags.join(" "));

require("./compile-cache");
require("./relative-imports");

// Only for the quick files of `npm test`. With these patches, a failed update cannot hang as it can for users.
if (process.env.TEST_PATCH_SDK) {
  require("./lazy-sdk-imports");
  require("./sdk-promise-stacks");
}
