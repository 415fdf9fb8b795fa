import { deepEqual } from "assert/strict";
import { spawnSync } from "child_process";
import { programDir } from "../../../../cli/project/paths";

const script = `
  require("./components/pulumi/stack-traces").skipSdkStackTraces();

  const promise = Promise.resolve();
  require("@pulumi/pulumi/runtime/debuggable").debuggablePromise(promise, "test");
  const fail = () => new TypeError("failed");
  console.log(JSON.stringify({
    promise: promise._debugStackTrace.includes("debuggable.js"),
    resource: require("@pulumi/pulumi/runtime/stackTrace").getStackTrace(0).length > 0,
    error: fail().stack.startsWith("TypeError: failed\\n    at fail "),
  }));
`;

function findStackTraces(debugLeaks: string): unknown {
  const args = ["--require", "./lib/typescript-loader.js", "--eval", script];
  // NODE_OPTIONS would load support/runner/sdk-promise-stacks.js.
  const env = { ...process.env, NODE_OPTIONS: undefined, PULUMI_DEBUG_PROMISE_LEAKS: debugLeaks };
  return JSON.parse(spawnSync(process.execPath, args, { cwd: programDir, env, encoding: "utf8" }).stdout);
}

describe("stack traces of the SDK's promises and resources", () => {
  it("are skipped, while errors keep theirs", () => {
    deepEqual(findStackTraces(""), { promise: false, resource: false, error: true });
  });

  it("are kept for debugging leaks", () => {
    deepEqual(findStackTraces("1"), { promise: true, resource: true, error: true });
  });
});
