import { execFileSync } from "child_process";
import { resolve } from "path";
import { stackConfig } from "../../cli/project/stack-file";
import { logToStderr } from "../../cli/tools/progress";
import { buildTool, readToolVersion } from "../../hack/tools/build";

// The real Consul that tests run: CONSUL_BIN, which `npm test` sets for all of them, else the version that cli/tools/consul pins.

/** Its version. */
export const testedVersion = versionOfGiven(process.env.CONSUL_BIN) ?? readToolVersion("consul");

function versionOfGiven(binary: string | undefined): string | undefined {
  if (!binary) return undefined;
  return /^Consul v(\S+)/.exec(execFileSync(binary, ["version"], { encoding: "utf8" }))?.[1];
}

/** The settings of a stack whose nodes run it. */
export function testedConfig(stack: string): Record<string, string> {
  return { ...stackConfig(stack), "consul:version": testedVersion };
}

/** Path of its binary, built at the first call on a machine: tests ask nobody for a release. */
export async function testedConsul(): Promise<string> {
  const given = process.env.CONSUL_BIN;
  return given ? resolve(given) : buildTool("consul", logToStderr);
}
