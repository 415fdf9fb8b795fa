import type { Tags } from "./tags";

/** How an update affects a server, from least to most disruptive. Each effect includes the ones before it. */
export type UpdateEffect = "none" | "reload" | "restart" | "stop";

/** The difference between an instance's current and desired state. */
export interface InstanceDiff {
  readonly oldTags: Tags;
  readonly newTags: Tags;
  /** The changed inputs that make the provider stop the instance. */
  readonly stoppingInputs: readonly string[];
}

/** The provider applies these to a stopped instance. For a key pair, it only reboots the instance. */
const offlineInputs = ["imageId", "instanceType", "privateIp", "vswitchId", "hostName", "enableHighDensityMode"];

export function needsStoppedInstance({ stoppingInputs }: InstanceDiff): boolean {
  return stoppingInputs.some((input) => offlineInputs.includes(input));
}

export function getUpdateEffect(oldTags: Tags, newTags: Tags, stoppingInputs: readonly string[]): UpdateEffect {
  const hasChanged = (tag: string) => oldTags[tag] !== newTags[tag];
  if (stoppingInputs.length > 0) return "stop";
  if (!hasChanged("consul-config")) return "none";
  return hasChanged("consul-start") ? "restart" : "reload";
}
