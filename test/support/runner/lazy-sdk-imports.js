// The Pulumi SDK prepares to serialize functions and to export traces, which this program never does. That is most of
// the time that the SDK takes to load. In the tests, those modules load when they are first used.
"use strict";
const Module = require("module");
const { join } = require("path");

/** Only this checkout's SDK. One that a test installs runs as it does for users. */
const sdkDir = join(__dirname, "../../../node_modules/@pulumi/pulumi/");

/** By the start of the importing file's path in the SDK. */
const slowImports = Object.entries({
  "runtime/closure/": /^(\.\.\/\.\.\/typescript-shim|\.\/v8|@npmcli\/arborist|normalize-package-data)$/,
  "cmd/run/tracing.js": /^@opentelemetry\/(?!api$)/,
});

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
  if (!parent?.filename?.startsWith(sdkDir)) return load();

  // The runners attach a debugger for the serializer, which slows down every import. It attaches one itself if needed.
  if (request === "../../runtime/closure/v8Hooks") return { isInitializedAsync: () => Promise.resolve() };

  const isSlow = slowImports.some(
    ([path, pattern]) => parent.filename.startsWith(sdkDir + path) && pattern.test(request),
  );
  return isSlow ? createLazyExports(load) : load();
};
