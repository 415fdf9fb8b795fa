// Some settings select where objects are. Nothing can move them, so a change deletes them and creates others.
import type { Settings } from "./schema";

export interface Location {
  /** Its entry in `gate.allowDeletion`. */
  readonly kind: "namespace" | "server-volumes";
  /** Stored in the Pulumi state. */
  readonly value: string;
}

const effects: Readonly<Record<Location["kind"], string>> = {
  namespace:
    "consul:cluster.namespace has changed, so this update would delete all of the stack's pods at once. " +
    "Servers in the new namespace would start without data",
  "server-volumes":
    "the platform or the storage of consul:servers has changed, so this update would replace the servers' volumes, " +
    "with their data and snapshots",
};

export function listLocations({ cluster, servers }: Settings): Location[] {
  const locations: Location[] = cluster ? [{ kind: "namespace", value: cluster.namespace }] : [];

  if (servers?.platform === "ecs") locations.push({ kind: "server-volumes", value: "ECS disks" });
  if (servers?.platform === "kubernetes") {
    const { nfs, accessMode, class: storageClass } = servers.storage;
    const value = nfs ? `NFS ${nfs.server}:${nfs.path}` : `${accessMode} class ${storageClass}`;
    locations.push({ kind: "server-volumes", value });
  }

  return locations;
}

/** @param lastValue that of the last update. Even if it failed, it may have started servers there. */
export function describeMove({ kind, value }: Location, lastValue: string): string {
  return (
    `${effects[kind]} (last update: ${lastValue}; now: ${value}). Undo the change. If it is intended, or corrects ` +
    `a failed update, first download a snapshot of any data that you need, then add ${kind} to consul:gate.allowDeletion`
  );
}
