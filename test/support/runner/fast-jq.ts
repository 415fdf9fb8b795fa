import { spawnSync } from "child_process";
import { delimiter } from "path";
import { findOnPath } from "../../../cli/tools/consul-binary";
import { logToStderr } from "../../../cli/tools/progress";
import { installCondaPackage } from "../../../hack/tools/conda";

/**
 * If PATH has jq 1.6, as on Debian 12 and Ubuntu 22.04, puts a later release before it. Version 1.6 takes many times
 * as long to start, and the scripts under test start jq for every response of Consul. Loaded by .mocharc.json.
 */
export async function mochaGlobalSetup(): Promise<void> {
  const micromamba = findOnPath("micromamba");
  const { stdout } = spawnSync("jq", ["--version"], { encoding: "utf8" });
  if (micromamba === undefined || stdout !== "jq-1.6\n") return;

  try {
    const directory = await installCondaPackage(micromamba, { name: "jq", version: "1.7.1" }, logToStderr);
    process.env.PATH = [directory, process.env.PATH].join(delimiter);
  } catch (error) {
    logToStderr(`using jq 1.6, which is slow: ${(error as Error).message}`);
  }
}
