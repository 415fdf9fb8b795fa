// Preloaded into the installed CLI. HashiCorp has not signed the Consul that the tests build, and `mirror` has no option
// for another key. This replaces the key in memory, so that the signature is still verified.
"use strict";
const { realpathSync } = require("fs");
const { join } = require("path");

const [, executable, subcommand] = process.argv;

if (subcommand === "mirror") {
  const { hashicorpKey } = require(join(realpathSync(executable), "../../dist/cli/commands/mirror/signature"));
  Object.assign(hashicorpKey, JSON.parse(process.env.TEST_RELEASE_KEY));
}
