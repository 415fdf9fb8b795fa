// The Pulumi SDK imports TypeScript and much of npm in order to serialize functions, which this program never does.
// That is more than half of the time that the SDK takes to load. In the tests, they load when they are first used.
"use strict";
const Module = require("module");
const { join } = require("path");

/** Only this checkout's SDK. One that a test installs runs as it does for users. */
const serializerDir = join(__dirname, "../../../node_modules/@pulumi/pulumi/runtime/closure/");
const slowImports = ["../../typescript-shim", "@npmcli/arborist", "normalize-package-data"];

/** Returns an object or function that forwards to a module's exports. */
function createLazyExports(load) {
  return new Proxy(load, {
    // Otherwise, TypeScript's `__importStar` would copy every export at once.
    get: (_, name) => name === "__esModule" || (name === "default" ? load() : load()[name]),
    apply: (_, receiver, args) => Reflect.apply(load(), receiver, args),
  });
}

const loadWithNode = Module._load;

Module._load = function (request, parent, ...rest) {
  const load = () => loadWithNode.call(this, request, parent, ...rest);
  return slowImports.includes(request) && parent?.filename?.startsWith(serializerDir)
    ? createLazyExports(load)
    : load();
};
