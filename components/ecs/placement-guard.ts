import * as pulumi from "@pulumi/pulumi";
import { findMovedServers, formatPlacementTag, ServerPlacement } from "../../lib/consul/instance/placement";
import { EcsServersSettings } from "../../settings";
import { createResourceHook } from "../hook";

/** The security group tag that records each server's placement. */
const placementTagKey = "consul-places";

/** The tags and the hook to attach to the servers' security group. */
export interface PlacementGuard {
  readonly tags: Record<string, string>;
  readonly beforeUpdate: pulumi.ResourceHook;
}

/**
 * Rejects changes that would replace a server without going through the quorum gate.
 *
 * A different zone or system disk category makes the provider create a new instance next to the old one, and a
 * different KMS key creates a new, empty data disk. Pulumi calls no update hook for a replacement. The security group
 * is updated before any instance, so a tag on the group records the placement, and its update hook rejects a change.
 *
 * @param lost servers that may be replaced: their instance is already gone, so a new one puts nothing at risk
 * @param waitUntilSafeToStop called for each lost server to replace; must throw if quorum depends on it after all
 */
export function createPlacementGuard(
  name: string,
  settings: EcsServersSettings,
  lost: readonly string[],
  waitUntilSafeToStop: (server: string) => Promise<unknown>,
): PlacementGuard {
  const placements = settings.nodes.map((node): ServerPlacement => ({
    name: node.name,
    zone: node.zone,
    systemDiskCategory: getSystemDiskCategory(settings, node),
    dataDiskKey: settings.dataDisk.kmsKeyId,
  }));
  const isPreview = pulumi.runtime.isDryRun();

  const beforeUpdate = createResourceHook(`${name}-moves`, async ({ oldInputs }) => {
    const { tags = {} } = (oldInputs ?? {}) as { tags?: Record<string, string> };
    const moved = findMovedServers(tags[placementTagKey] ?? "", placements);
    const rejected = moved.filter((server) => !lost.includes(server));
    if (rejected.length > 0) {
      throw new pulumi.RunError(
        `cannot change the zone, system disk category or data disk KMS key of ${rejected.join(", ")}: this would ` +
          "replace the instance or its disk without a quorum check. Add servers with new names and the new settings, " +
          "then remove the old ones (docs/servers.md). To recreate a lost server with the new settings, add it to " +
          "consul:gate.skip",
      );
    }

    if (isPreview) return;
    for (const server of moved) await waitUntilSafeToStop(server);
  });

  return { tags: { [placementTagKey]: formatPlacementTag(placements) }, beforeUpdate };
}

export function getSystemDiskCategory(
  settings: Pick<EcsServersSettings, "systemDisk">,
  node: EcsServersSettings["nodes"][number],
): string {
  return node.systemDiskCategory ?? settings.systemDisk.category;
}
