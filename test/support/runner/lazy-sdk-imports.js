// The Pulumi SDK prepares to serialize functions and to export traces, which this program never does. That is most of
// the time that the SDK takes to load. In the tests, those modules load when they are first used, as do the
// Automation API and Zod's translations.
"use strict";
const Module = require("module");
const { join } = require("path");

/** Only this checkout's packages. Those that a test installs run as they do for users. */
const packages = join(__dirname, "../../../node_modules/");

/** By the start of the importing file's path. */
const slowImports = Object.entries({
  "@pulumi/pulumi/index.js": /^\.\/automation$/,
  "@pulumi/pulumi/runtime/closure/": /^(\.\.\/\.\.\/typescript-shim|\.\/v8|@npmcli\/arborist|normalize-package-data)$/,
  "@pulumi/pulumi/cmd/run/tracing.js": /^@opentelemetry\/(?!api$)/,
  "zod/": /\/locales\/index\.cjs$/,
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
  if (!parent?.filename?.startsWith(packages)) return load();

  // The runners attach a debugger for the serializer, which slows down every import. It attaches one itself if needed.
  if (request === "../../runtime/closure/v8Hooks") return { isInitializedAsync: () => Promise.resolve() };

  const isSlow = slowImports.some(
    ([path, pattern]) => pattern.test(request) && parent.filename.startsWith(packages + path),
  );
  return isSlow ? createLazyExports(load) : load();
};
