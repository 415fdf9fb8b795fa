// Aliases keep most resources of a renamed ConsulCluster, but not all of its Kubernetes objects. And the other guards
// find a cluster's resources by its name, so they would let that update remove anything.
import type { ClusterAccess } from "../kubernetes/cluster/cluster";
import type { Preflight } from "./update-guard";

/** Rejects another name for a ConsulCluster that has Kubernetes objects. */
export function createRenamePreflight({ scope }: ClusterAccess): Preflight {
  return {
    triggers: { name: scope.name },
    runsInPreview: true,
    check: ({ renamedFrom }) => {
      if (renamedFrom === undefined) return;

      throw new Error(
        `the ConsulCluster ${renamedFrom} cannot be renamed to ${scope.name}, because it has Kubernetes objects, which ` +
          "this update would create a second time. Restore its name, and remove the alias",
      );
    },
  };
}
