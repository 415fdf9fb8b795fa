import { equal } from "assert/strict";
import { spawnSync } from "child_process";
import { programDir } from "../../cli/project/paths";
import { dependencies } from "../../package.json";

const esModule = "@kubernetes/client-node";

/** Runs a script as Node 21 and Node 22 before 22.12 do, which cannot load an ES module with require(). */
function runWithoutRequireOfEsModules(script: string): string {
  const args = ["--no-experimental-require-module", "--require", "./lib/typescript-loader.js", "--eval", script];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: programDir, encoding: "utf8" });

  equal(status, 0, stderr);
  return stdout.trim();
}

describe("dependencies, if require() cannot load an ES module", () => {
  it("loads the Kubernetes client", () => {
    const server = "https://127.0.0.1:6443";
    const kubeconfig = JSON.stringify({
      clusters: [{ name: "test", cluster: { server } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    });
    const options = JSON.stringify({ kubeconfig, context: "test" });

    const script = `require("./lib/kubernetes/api").loadEndpoint(${options}).then(({ server }) => console.log(server))`;
    equal(runWithoutRequireOfEsModules(script), server);
  });

  it("loads all others with require()", () => {
    // @peculiar/x509 needs reflect-metadata to be loaded first.
    const names = ["reflect-metadata", ...Object.keys(dependencies).filter((name) => name !== esModule)];

    runWithoutRequireOfEsModules(`for (const name of ${JSON.stringify(names)}) require(name)`);
  });
});
