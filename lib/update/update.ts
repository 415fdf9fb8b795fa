// What the steps of an update work with. These are plain values, whatever runs the update: `pulumi up`, the local
// cluster or a test.

import type { Cloud } from "../alicloud/cloud";
import type { ConfigTree } from "../consul/config/tree";
import type { GossipKeys } from "../consul/config/gossip";
import type { ManagementTokens } from "../consul/acl/management-token";
import type { TargetSettings } from "../consul/versions/upgrade";
import type { UserData } from "../instance/user-data";
import type { QuorumGate } from "../transport/quorum-gate";
import type { Transport } from "../transport/transport";
import type { CertificateMonitor } from "./certificate-monitor";
import type { UpdateLock } from "./lock";
import type { UpdateLog } from "./log";

export const defaultPollIntervalMs = 2_000;

export interface Update {
  readonly log: UpdateLog;
  /** Undefined for existing servers, which this program does not manage. */
  readonly lock?: UpdateLock | undefined;
}

export interface UpdateSettings extends TargetSettings {
  readonly servers?: (NonNullable<TargetSettings["servers"]> & { readonly extraConfig?: ConfigTree }) | undefined;
  readonly gate: {
    readonly waitMinutes: number;
    readonly skip: readonly string[];
    readonly ignoreMissingTokens?: boolean | undefined;
  };
}

/** The credentials that the update deploys. Secret. */
export interface Credentials {
  readonly caCertificate: string;
  readonly gossipKeys: GossipKeys;
  readonly agentToken: string;
  readonly managementToken: string;
  /** Undefined until the management token is rotated for the first time. */
  readonly rotatedTokens?: ManagementTokens | undefined;
}

/** An update of the stack that manages the servers. */
export interface ServersUpdate extends Update {
  readonly transport: Transport;
  readonly settings: UpdateSettings;
  readonly gate: QuorumGate;
  /** Asynchronous, because the same update may still be generating the credentials. */
  readonly getCredentials: () => Promise<Credentials>;
  readonly pollIntervalMs: number;
}

/**
 * An update of instances or pods. They have clocks of their own, and the new certificates must be valid by those
 * clocks.
 */
export interface RemoteUpdate extends ServersUpdate {
  readonly certificates: CertificateMonitor;
}

export interface EcsUpdate extends RemoteUpdate {
  readonly cloud: Pick<Cloud, "storeUserData" | "readUserData" | "power">;
  /** The desired private IP address, by server. */
  readonly addresses?: ReadonlyMap<string, string> | undefined;
  readonly settings: UpdateSettings & { readonly downloadMirror: string; readonly downloadSha256: string };
  /** A server's desired user data. Undefined while it depends on a resource that the update has not reached. */
  readonly getUserData: (server: string) => Promise<UserData | undefined>;
  /**
   * The servers whose instances this update has stopped. Their user data records the stop too, but a change of the
   * image may drop the user data.
   */
  readonly stoppedServers: Set<string>;
  /** A server's new certificate and its private key, in PEM. */
  readonly getCertificate: (server: string) => Promise<string | undefined>;
}
