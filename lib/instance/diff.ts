import type { Tags } from "./tags";

/** How an update affects a server, from least to most disruptive. Each effect includes the ones before it. */
export type UpdateEffect = "none" | "reload" | "restart" | "stop";

/** The difference between an instance's current and desired state. */
export interface InstanceDiff {
  readonly oldTags: Tags;
  readonly newTags: Tags;
  /** The changed inputs that make the provider stop the instance. */
  readonly stoppingInputs: readonly string[];
  /** Whether the provider is certain to start the instance afterwards. */
  readonly providerWillStart: boolean;
}

export function getUpdateEffect(oldTags: Tags, newTags: Tags, stoppingInputs: readonly string[]): UpdateEffect {
  const hasChanged = (tag: string) => oldTags[tag] !== newTags[tag];
  if (stoppingInputs.length > 0) return "stop";
  if (!hasChanged("consul-config")) return "none";
  return hasChanged("consul-start") ? "restart" : "reload";
}
