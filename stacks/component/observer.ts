import type * as pulumi from "@pulumi/pulumi";
import type { Settings } from "../../settings";

export interface ObservedCluster {
  readonly name: string;
  readonly settings: Settings;
  readonly component: pulumi.Resource;
}

let observer: ((cluster: ObservedCluster) => void) | undefined;

/** Reports every ConsulCluster in this process. `consul-alicloud doctor` learns a user's settings this way. */
export function observeClusters(callback: (cluster: ObservedCluster) => void): void {
  observer = callback;
}

export function notifyClusterObserver(cluster: ObservedCluster): void {
  observer?.(cluster);
}
