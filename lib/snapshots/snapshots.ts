import { dataMount, scriptDir, scriptFile, unitFile } from "../consul/config/instance-layout";
import { ConsulFile } from "../consul/node";
import { podLayout } from "../pod/pod";

export interface SnapshotConfig {
  /** Must be a divisor of 24. */
  readonly everyHours: number;
  readonly keep: number;
  readonly bucket?: string | undefined;
  /** Object key prefix in the bucket. Ends with a slash. */
  readonly prefix: string;
}

/** Where a server stores snapshots. Those that were taken on demand are in the subdirectory `on-demand`. */
export const serverSnapshotDirs = { ecs: `${dataMount}/snapshots`, kubernetes: `${podLayout.dataDir}/snapshots` };

/** The names of the CronJob and its PersistentVolumeClaim, and where its pod mounts the claim. */
export const snapshotCronJob = { name: "consul-snapshot", claim: "consul-snapshots", directory: "/consul/snapshots" };

/** Matches the ConsulSnapshotOld alert, which tolerates one failed snapshot. */
export const maxSnapshotAgeIntervals = 2.5;

/** Snapshots are taken at this minute to avoid the top of the hour, when most scheduled jobs run. */
const minute = 17;

export function formatCronSchedule({ everyHours }: Pick<SnapshotConfig, "everyHours">): string {
  return everyHours === 24 ? `${minute} 0 * * *` : `${minute} */${everyHours} * * *`;
}

/** Returns the arguments for snapshot.sh. */
export function buildSnapshotArgs(directory: string, { keep, everyHours, bucket, prefix }: SnapshotConfig): string[] {
  const args = [directory, String(keep), String(everyHours)];
  if (bucket !== undefined) args.push(bucket, prefix);

  return args;
}

/**
 * Returns the snapshot scripts and systemd units for an ECS server. Every server keeps its own snapshots, and only the
 * leader uploads them, so there is no lock that could go stale.
 */
export function buildSnapshotFiles(snapshots: SnapshotConfig, server: { address: string }): ConsulFile[] {
  const scripts = [scriptFile("host/shared/snapshot.sh")];
  if (snapshots.bucket !== undefined) scripts.push(scriptFile("host/shared/oss-put.sh"));

  return [
    ...scripts,
    unitFile("consul-snapshot.service", renderSnapshotService(snapshots, server)),
    unitFile("consul-snapshot.timer", renderSnapshotTimer(snapshots)),
  ];
}

function renderSnapshotService(snapshots: SnapshotConfig, server: { address: string }): string {
  const command = [`${scriptDir}/snapshot.sh`, ...buildSnapshotArgs(serverSnapshotDirs.ecs, snapshots)];

  return `[Unit]
Description=Snapshot of Consul
After=consul.service
ConditionPathExists=${scriptDir}/snapshot.sh

[Service]
Type=oneshot
# As root: whoever may take snapshots may read every secret in Consul.
Environment=CONSUL_HTTP_ADDR=http://127.0.0.1:8500 CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token
Environment=SNAPSHOT_SERVER=${server.address}
ExecStart=${command.join(" ")}
TimeoutStartSec=30min
CapabilityBoundingSet=
NoNewPrivileges=yes
ProtectSystem=strict
ReadWritePaths=-${dataMount}
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes
`;
}

function renderSnapshotTimer({ everyHours }: SnapshotConfig): string {
  const hours = everyHours === 24 ? "00" : `00/${everyHours}`;

  return `[Unit]
Description=Snapshots of Consul

[Timer]
OnCalendar=*-*-* ${hours}:${minute}:00 UTC
AccuracySec=1s

[Install]
WantedBy=timers.target
`;
}
