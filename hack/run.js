// Entry point of the development commands in package.json: node hack/run.js COMMAND [OPTION...]
// Plain JavaScript, because in a fresh clone nothing is installed yet.
"use strict";

require("../cli/setup").setUp();
require("../lib/typescript-loader");
require("./main").main();
