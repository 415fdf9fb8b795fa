import type { Cloud } from "../../lib/alicloud/cloud";
import type { createPodTransport } from "../../lib/kubernetes/pod-transport";
import type { Settings } from "../../settings";

/** Replacements for the ECS API client and for kubectl. */
export interface Transports {
  readonly cloud?: Cloud;
  readonly pods?: typeof createPodTransport;
}

let createFakeTransports: ((settings: Settings) => Transports) | undefined;

/**
 * Makes every ConsulCluster in this process use fakes. `consul-alicloud preview` calls this before it loads a user's
 * program, whose constructor calls it cannot change.
 */
export function useFakeTransports(create: (settings: Settings) => Transports): void {
  createFakeTransports = create;
}

/** Returns the fakes for a cluster, or nothing if it should use the real clients. */
export function getFakeTransports(settings: Settings): Transports {
  return createFakeTransports?.(settings) ?? {};
}
