import * as pulumi from "@pulumi/pulumi";
import { checkQuorum } from "../../lib/consul/quorum";
import { readCluster } from "../../lib/consul/snapshots/cluster";
import { saveOnServer } from "../../lib/consul/snapshots/files";
import { probeServers, Transport } from "../../lib/transport/transport";
import { Settings } from "../../settings";

type UpgradeSettings = Pick<Settings, "version" | "gate" | "backups">;

/** The snapshot of each rollout, so that only the first server to be upgraded takes one. */
const snapshots = new WeakMap<Transport, Promise<void>>();

/**
 * With backups enabled, takes a snapshot before the Consul version changes. Only a restore can undo an upgrade.
 * @param directory where the leader stores the snapshot
 * @param deployedVersion the version that the last update deployed
 * @returns whether this call took the snapshot. That can take minutes, so the caller must pass the quorum gate again.
 * @throws RunError if the snapshot fails, unless consul:gate.skip shows that the update is a repair
 */
export async function takeUpgradeSnapshot(
  transport: Transport,
  settings: UpgradeSettings,
  directory: string,
  deployedVersion: string | undefined,
): Promise<boolean> {
  if (!settings.backups || deployedVersion === undefined || deployedVersion === settings.version) return false;

  const isFirstCall = !snapshots.has(transport);
  if (isFirstCall) snapshots.set(transport, takeSnapshot(transport, settings, directory));
  await snapshots.get(transport);
  return isFirstCall;
}

/** A snapshot from the middle of an upgrade is no use for a rollback, and would displace the one that is. */
async function hasUpgradeStarted(transport: Transport, lost: readonly string[]): Promise<boolean> {
  const result = checkQuorum(await probeServers(transport, await transport.list(), { lost }), { lost });
  return result.ok && new Set(result.versions.values()).size > 1;
}

async function takeSnapshot(
  transport: Transport,
  { version, gate }: UpgradeSettings,
  directory: string,
): Promise<void> {
  try {
    if (await hasUpgradeStarted(transport, gate.skip)) return;

    const { leader } = await readCluster(transport, { waitSeconds: 30, avoid: gate.skip });
    // The leader may be a legacy server during a migration. The others forward the request to it.
    const host = leader ?? (await transport.list()).find(({ status }) => status === "Running");
    const file = host && (await saveOnServer(transport, host, directory, "upgrade"));
    if (file) await pulumi.log.info(`took snapshot ${file.id} before the upgrade to Consul ${version}`);
  } catch (error) {
    const message = `cannot take a snapshot before the upgrade to Consul ${version}: ${(error as Error).message}`;
    if (gate.skip.length === 0) {
      throw new pulumi.RunError(`${message}\nFix this and run \`pulumi up\` again to resume.`);
    }
    await pulumi.log.warn(`${message}; continuing because consul:gate.skip is set`);
  }
}
