// Entry point of the Pulumi plugin. It runs the repository's sources directly, so a release only needs a Git tag.
// This file is JavaScript because it runs before the TypeScript loader is registered.
"use strict";

// Pulumi's language host registers ts-node, which would spend half a minute on type checking.
delete require.extensions[".ts"];
require("../lib/typescript-loader");
require("../lib/util/hints").usePackageHints();
require("./provider");
