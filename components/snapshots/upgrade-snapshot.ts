import * as pulumi from "@pulumi/pulumi";
import { readCluster } from "../../lib/consul/snapshots/cluster";
import { saveOnServer } from "../../lib/consul/snapshots/files";
import { Transport } from "../../lib/transport/transport";
import { Settings } from "../../settings";

type UpgradeSettings = Pick<Settings, "version" | "gate" | "backups">;

/** The snapshot of each rollout, so that only the first server to be upgraded takes one. */
const snapshots = new WeakMap<Transport, Promise<void>>();

/**
 * With backups enabled, takes a snapshot before the Consul version changes. Only a restore can undo an upgrade.
 * @param directory where the leader stores the snapshot
 * @param deployedVersion the version that the last update deployed
 * @throws RunError if the snapshot fails, unless consul:gate.skip shows that the update is a repair
 */
export async function takeUpgradeSnapshot(
  transport: Transport,
  settings: UpgradeSettings,
  directory: string,
  deployedVersion: string | undefined,
): Promise<void> {
  if (!settings.backups || deployedVersion === undefined || deployedVersion === settings.version) return;

  if (!snapshots.has(transport)) snapshots.set(transport, takeSnapshot(transport, settings, directory));
  await snapshots.get(transport);
}

async function takeSnapshot(
  transport: Transport,
  { version, gate }: UpgradeSettings,
  directory: string,
): Promise<void> {
  try {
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
