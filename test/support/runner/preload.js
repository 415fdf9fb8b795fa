// Loaded first by every Node process of the tests: by Mocha through .mocharc.json, and by its children through
// NODE_OPTIONS (test-run.ts). The suites start Node thousands of times, mostly for a few seconds each.
"use strict";

require("module").enableCompileCache(require("path").join(__dirname, "../../../node_modules/.cache/v8"));
require("./relative-imports");

// Only for the quick files of `npm test`. With these patches, a failed update cannot hang as it can for users.
if (process.env.TEST_PATCH_SDK) {
  require("./lazy-sdk-imports");
  require("./sdk-promise-stacks");
}
