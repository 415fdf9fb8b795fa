import { fingerprint, splitFingerprints } from "../consul/config/secrets";

/** A server's properties that cannot change without replacing its instance or its disk. */
export interface ServerPlacement {
  readonly name: string;
  readonly zone: string;
  readonly systemDiskCategory: string;
  /** KMS key that encrypts the data disk. Undefined for the account's default key. */
  readonly dataDiskKey: string | undefined;
}

/** Kept short because a tag value is limited to 128 characters and holds two fingerprints for each server. */
const fingerprintLength = 4;

function fingerprintName({ name }: ServerPlacement): string {
  return fingerprint(name, fingerprintLength);
}

function fingerprintPlacement({ zone, systemDiskCategory, dataDiskKey = "" }: ServerPlacement): string {
  return fingerprint(`${zone} ${systemDiskCategory} ${dataDiskKey}`, fingerprintLength);
}

export function formatPlacementTag(servers: readonly ServerPlacement[]): string {
  return servers.map((server) => fingerprintName(server) + fingerprintPlacement(server)).join("");
}

/** Returns the names of the servers whose placement differs from the one in `previousTag`. Ignores new servers. */
export function findMovedServers(previousTag: string, servers: readonly ServerPlacement[]): string[] {
  const entries = splitFingerprints(previousTag, 2 * fingerprintLength);
  const previousPlacements = new Map(
    entries.map((entry) => [entry.slice(0, fingerprintLength), entry.slice(fingerprintLength)]),
  );

  const movedServers = servers.filter((server) => {
    const previous = previousPlacements.get(fingerprintName(server));
    return previous !== undefined && previous !== fingerprintPlacement(server);
  });
  return movedServers.map(({ name }) => name);
}
