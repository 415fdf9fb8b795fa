// What ecs.ts, kubernetes.ts and local.ts implement.

import type { CommandLimits } from "../../../lib/transport/encrypted-exchange";
import type { Transport } from "../../../lib/transport/transport";
import type { LogReader, LogRequest, LogSelection } from "../logs/reader";
import type { ServerAddress, Tunnel, TunnelOptions } from "../tunnels/tunnel";

/** Where Consul keeps things on a server. A value is "" if it does not apply to the platform. */
interface ServerLayout {
  /** The mount point of the data disk or volume. */
  readonly dataDir: string;
  /** Where scheduled snapshots are stored. */
  readonly snapshotDir: string;
  /** A glob that matches Consul's systemd units. */
  readonly unitPattern: string;
  /** Files and directories that contain secrets. */
  readonly secretPaths: readonly string[];
}

/** The servers of a stack on one platform. Nothing here checks quorum. */
export interface ServerPlatform extends Transport {
  readonly platform: "ecs" | "kubernetes" | "local";
  /** The servers that have a fixed address, as in the settings. Pods have none. */
  readonly nodes: readonly ServerAddress[];
  readonly layout: ServerLayout;
  readonly limits: CommandLimits;
  readonly logSelectors: readonly (keyof LogSelection)[];
  /** The command that starts a shell as Consul's user. */
  readonly consulShell: string;
  /** A shell condition that is true while `stop` is in effect. Undefined if the host stops together with Consul. */
  readonly stoppedCondition: string | undefined;
  /** Requests an orderly reboot of a server's instance, and may return before it begins. Only on ECS. */
  readonly reboot?: (server: string) => Promise<void>;

  /**
   * Stops Consul, even in a crash loop, and keeps it stopped until `start`, a reboot or a new pod. The server keeps its
   * address and remains a Raft peer. Does nothing if Consul is stopped.
   */
  stop(server: string): Promise<void>;
  /** Starts Consul without waiting for it to respond. Does nothing if it is running. */
  start(server: string): Promise<void>;
  /** Consul's `data_dir`. */
  getDataDirectory(server: string): string;
  /** The command that runs Consul on a server. */
  getConsulBinary(): string;
  /** @param runScript runs a script on that server */
  createLogReader(server: string, request: LogRequest, runScript: (script: string) => Promise<string>): LogReader;
  /** Returns tunnels to the servers' HTTP API, in order of preference. */
  tunnel(options: TunnelOptions): Promise<Tunnel[]>;
}
