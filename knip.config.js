// Finds unused files, exports and dependencies: npm run check:unused
"use strict";

require("./lib/typescript-loader");
const { userFolderGlobs } = require("./hack/user-folders");

module.exports = {
  // Files that are started by path or loaded with require(), which knip does not follow.
  entry: [
    "index.ts",
    "cli/{setup.js,main.ts,ack-credentials.ts,pipeline-inputs.ts}",
    "stacks/outputs.ts",
    "stacks/component/index.ts",
    "lib/controller/runtime/main.ts",
    "plugin/index.js",
    "policy/index.ts",
    "hack/{run.js,main.ts,verify-snapshots.ts,matrix/run-cell.ts}",
    "hack/site/.vitepress/config.mjs",
    "test/**/*.test.ts",
    "test/support/runner/{preload.js,prepare-tools.ts}",
    "test/support/engine/{consul-region,contract-program,kwok-pods,kwok-region,language-host,provider-host,region,slow-region}.ts",
    "test/support/engine/failures/{automation.ts,plugin.ts}",
    "test/support/alert-model/real-cluster.ts",
    "test/support/e2e/pods/*.js",
    "test/support/e2e/trust-release-signer.js",
    "test/support/program/{dynamic-resource,failing-chain,failing-update,misspelled-app,user-unit-test}.ts",
  ],
  project: [
    "{cli,components,hack,lib,plugin,policy,settings,stacks,test}/**/*.{ts,js}",
    ...userFolderGlobs().map((glob) => `!${glob}`),
  ],
  // Tests must use the same copy of gRPC as Pulumi. VitePress is in hack/site/package.json.
  // The earlier releases that the tests run import the two proxy packages. hack/lint.js starts the native compiler.
  ignoreDependencies: ["@grpc/grpc-js", "https-proxy-agent", "proxy-from-env", "typescript-native", "vitepress"],
  ignoreExportsUsedInFile: { interface: true, type: true },
  // System programs such as kubectl and nsenter are not npm packages.
  exclude: ["binaries"],
};
