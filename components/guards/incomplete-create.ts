// If a create fails after the resource exists, the provider stores it without the outputs that identify it
// (docs/contributing/assumptions/cloud.md). A retry then plans a replacement, and Pulumi advises removing the protection.
import { ClusterState, getName, hasKind, StoredResource } from "../../lib/state/cluster-state";
import { getEcsResourceNames } from "../../lib/state/resource-names";
import { formatUpCommand } from "../../lib/util/hints";
import type { Settings } from "../../settings";
import { refreshesFirst } from "../pulumi/refresh";
import { getStackReference } from "../pulumi/stack-reference";
import type { Preflight } from "./update-guard";

/** Rejects a retry that cannot succeed without a refresh. */
export function createIncompleteCreatePreflight({ backups, servers }: Settings): Preflight | undefined {
  if (servers?.platform !== "ecs" && backups?.bucket === undefined) return undefined;
  const buckets = [backups?.bucket, backups?.replica?.bucket];
  const nodes = servers?.platform === "ecs" ? servers.nodes : [];

  function cannotBeReplaced(cluster: string, resource: StoredResource): boolean {
    const { id, outputs = {}, protect = false } = resource;
    // The original has the name that its replacement would need.
    if (hasKind(resource, "Bucket")) return !outputs.bucket && buckets.includes(id);

    const isKeptDisk = nodes.some(({ name }) => getEcsResourceNames(cluster).dataDisk(name) === getName(resource));
    return isKeptDisk && !outputs.zoneId && protect;
  }

  function check({ name, resources }: ClusterState): void {
    const incomplete = resources.filter((resource) => resource.initErrors?.length && cannotBeReplaced(name, resource));
    if (incomplete.length === 0 || refreshesFirst()) return;

    throw new Error(
      `an earlier update failed halfway through creating ${incomplete.map(getName).join(", ")}. ` +
        `Run \`${formatUpCommand(getStackReference(), "--refresh")}\` to resume`,
    );
  }

  return { triggers: {}, check, runsInPreview: "always" };
}
