// The tests start Node, jq and Python thousands of times. On some machines, one of them is needlessly slow to start.

import { execFileSync, spawnSync } from "child_process";
import { delimiter, dirname } from "path";
import { logToStderr } from "../../../cli/tools/progress";
import { installCondaPackage } from "../../../hack/tools/conda";
import { findOnPath } from "../../../lib/util/executable";

function prependToPath(directory: string): void {
  process.env.PATH = [directory, process.env.PATH].join(delimiter);
}

/** Debian 12 and Ubuntu 22.04 have jq 1.6, which takes many times as long to start as later releases. */
async function replaceOldJq(): Promise<void> {
  const micromamba = findOnPath("micromamba");
  const { stdout } = spawnSync("jq", ["--version"], { encoding: "utf8" });
  if (micromamba === undefined || stdout !== "jq-1.6\n") return;

  try {
    prependToPath(await installCondaPackage(micromamba, { name: "jq", version: "1.7.1" }, logToStderr));
  } catch (error) {
    logToStderr(`using jq 1.6, which is slow: ${(error as Error).message}`);
  }
}

/** The shims of pyenv and asdf are shell scripts that take longer than the interpreter which they select. */
function bypassPythonShim(): void {
  if (!findOnPath("python3")?.endsWith("/shims/python3")) return;

  const { status, stdout } = spawnSync("python3", ["-c", "import sys; print(sys.executable)"], { encoding: "utf8" });
  if (status === 0) prependToPath(dirname(stdout.trim()));
}

/**
 * With this variable, each process that uses TLS parses more certificates. In the tests, only npm connects to another
 * host, and it ignores the variable if it has a `cafile`.
 */
function dropUnusedCertificates(): void {
  if (process.env.NODE_EXTRA_CA_CERTS === undefined) return;

  const cafile = execFileSync("npm", ["config", "get", "cafile"], { encoding: "utf8" }).trim();
  if (cafile === "null") return;

  // With another prefix or another Node, npm would not find the file that has this setting.
  process.env.NPM_CONFIG_CAFILE = cafile;
  delete process.env.NODE_EXTRA_CA_CERTS;
}

/** Changes this process's environment. test/run.js calls it first, so that each Mocha process inherits the result. */
export async function useFastTools(): Promise<void> {
  await replaceOldJq();
  bypassPythonShim();
  dropUnusedCertificates();
}

/** Loaded by .mocharc.json. */
export const mochaGlobalSetup = useFastTools;
