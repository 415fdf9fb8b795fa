import { checkQuorum } from "../../consul/quorum";
import { readCluster } from "../../snapshots/cluster";
import { saveOnServer } from "../../snapshots/files";
import { NonRetryableError, probeServers, Transport } from "../../transport/transport";
import type { ServersUpdate } from "../update";

type UpgradeUpdate = Pick<ServersUpdate, "transport" | "settings" | "log" | "lock">;

interface Upgrade {
  /** The version that the last update deployed. */
  readonly deployedVersion: string | undefined;
  /** Where the leader stores the snapshot. */
  readonly directory: string;
  /** The server to upgrade, if its Consul is not running. */
  readonly down?: string | undefined;
}

/** Only the first server to be upgraded takes one. */
const updatesWithSnapshot = new WeakSet<UpgradeUpdate>();

export function needsUpgradeSnapshot(update: UpgradeUpdate, { deployedVersion }: Upgrade): boolean {
  const isUpgrade = deployedVersion !== undefined && deployedVersion !== update.settings.version;
  return isUpgrade && !updatesWithSnapshot.has(update);
}

/** A snapshot from the middle of an upgrade is no use for a rollback, and would displace the one that is. */
async function hasUpgradeStarted(transport: Transport, lost: readonly string[]): Promise<boolean> {
  const result = checkQuorum(await probeServers(transport, await transport.list(), { lost }), { lost });
  return result.ok && new Set(result.versions.values()).size > 1;
}

/**
 * Only a restore can undo an upgrade. The snapshot can take minutes, so the caller must pass the quorum gate again.
 * @throws if the snapshot fails, unless consul:gate.skip is set, or the server that is down may be needed for a leader
 */
export async function takeUpgradeSnapshot(update: UpgradeUpdate, { directory, down }: Upgrade): Promise<void> {
  const { transport, log } = update;
  const { version, gate } = update.settings;
  const lost = down === undefined ? gate.skip : [...gate.skip, down];
  let isRequired = lost.length === 0;

  try {
    if (!(await hasUpgradeStarted(transport, lost))) {
      const { leader } = await readCluster(transport, { waitSeconds: 30, avoid: lost });
      isRequired = gate.skip.length === 0;

      // The leader may be a legacy server during a migration. The others forward the request to it.
      const host = leader ?? (await transport.list()).find(({ status }) => status === "Running");
      const file = host && (await saveOnServer(transport, host, directory, "upgrade"));
      if (file) log.info(`took snapshot ${file.id} before the upgrade to Consul ${version}`);
    }
  } catch (error) {
    const message = `cannot take a snapshot before the upgrade to Consul ${version}: ${(error as Error).message}`;
    if (isRequired) throw new NonRetryableError(`${message}\nFix this and run \`pulumi up\` again to resume.`);

    log.warn(`${message}; continuing because ${down === undefined ? "consul:gate.skip is set" : `${down} is down`}`);
  }
  updatesWithSnapshot.add(update);
}
