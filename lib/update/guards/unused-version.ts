import { getInstanceLayout } from "../../consul/config/instance-layout";
import { isNewer } from "../../consul/versions/releases";
import type { Tags } from "../../instance/tags";
import { runOnHost } from "../../transport/transport";
import type { EcsUpdate } from "../update";

/**
 * A first deployment tags its instances even if the version has no download. An earlier version is then no downgrade.
 * @returns the tags, with the desired version if the server confirms that theirs has never run
 */
export async function discountUnusedVersion(update: EcsUpdate, server: string, tags: Tags): Promise<Tags> {
  const { transport, settings } = update;
  const { "consul-version": deployed } = tags;
  if (deployed === undefined || !isNewer(deployed, settings.version)) return tags;

  const host = (await transport.list()).find(({ name, status }) => name === server && status === "Running");
  const args = [deployed, settings.version, getInstanceLayout(deployed).dataDir];
  const result = host && (await runOnHost(transport, host, [{ script: "remote/diagnostics/unused-version.sh", args }]));

  const isUnused = result !== undefined && "output" in result && result.output.trim() === "unused";
  return isUnused ? { ...tags, "consul-version": settings.version } : tags;
}
