import { NodeLayout } from "../node";

/** In memory on both platforms, so that it is writable whatever happens to the disks. */
export const watchdogDir = "/run/consul-watchdog";

/** Exists while host/shared/watchdog.sh keeps a server stopped. remote/consul/quorum.sh reads the cause from it. */
export const watchdogMarker = `${watchdogDir}/stopped`;

/** Returns the arguments for host/shared/watchdog.sh. */
export function buildWatchdogArgs(nodeName: string, { dataDir, secretDir }: NodeLayout): string[] {
  return [nodeName, dataDir, `${secretDir}/secrets.json`, watchdogMarker];
}
