import * as pulumi from "@pulumi/pulumi";
import { Command } from "../../lib/consul/commands";
import { Server } from "../../lib/consul/quorum";
import { Transport } from "../../lib/transport/transport";
import { Settings } from "../../settings";
import { Trust } from "../trust";
import type { UpdateLock } from "./update-lock";

/** Arguments shared by all parts of a rollout. */
export interface RolloutArgs {
  readonly transport: Transport;
  readonly settings: Pick<
    Settings,
    "version" | "gossip" | "certificates" | "tokens" | "gate" | "migration" | "servers" | "backups"
  >;
  readonly trust: Pick<
    Trust,
    | "servers"
    | "certificatesValidFrom"
    | "caCertificate"
    | "gossipKeys"
    | "agentToken"
    | "managementToken"
    | "rotatedTokens"
  >;
  /** Prints the validity period of a server's certificate, and the server's current time. */
  readonly certificateDatesCommand: Command;
  /** Revokes the agent tokens that this stack no longer uses. */
  readonly revokeTokens: pulumi.Input<Command>;
  /** Called with the servers that block the quorum gate, before it polls again. The platform may repair them. */
  readonly repair?: (servers: readonly Server[]) => Promise<void>;
  /** Keeps other operations out while servers change. */
  readonly lock?: UpdateLock | undefined;
  /** Milliseconds between polls of servers that are not ready. */
  readonly pollIntervalMs: number;
}

export const defaultPollIntervalMs = 2_000;
