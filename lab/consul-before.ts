import { lineName, lineOf } from "../consul/releases";
import { findConsul, Found, wantedConsul } from "../local/consul-binary";
import { stackConfig } from "../local/program";
import { buildTool, toolVersion } from "../tools/build";
import type { Progress } from "../tools/progress";

/**
 * Finds a Consul binary one minor version older than `version`, as the starting point of an upgrade.
 * Builds it if tools/ pins that minor version, and uses an official release otherwise.
 */
export async function findPreviousConsul(version: string, progress: Progress = () => undefined): Promise<Found> {
  const previousMinor = lineOf(version) - 1;

  const pinnedVersion = toolVersion("consul-previous");
  if (lineOf(pinnedVersion) === previousMinor) {
    return { binary: await buildTool("consul-previous", progress), version: pinnedVersion };
  }

  const release = {
    ...wantedConsul(stackConfig("local")),
    version: `${lineName(previousMinor)}.0`,
    downloadSha256: "",
  };
  return findConsul(release, { progress, env: { ...process.env, CONSUL_BIN: undefined } });
}

export { findPreviousConsul as consulBefore }; // ALIAS
