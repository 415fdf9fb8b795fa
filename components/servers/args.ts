import * as pulumi from "@pulumi/pulumi";
import { Command } from "../../consul/machine/commands";
import { Settings } from "../../settings";
import { Trust } from "../trust";
import { Transport } from "./way";

/** Arguments shared by all parts of a rollout. */
export interface RolloutArgs {
  readonly way: Transport;
  readonly settings: Pick<Settings, "version" | "gossip" | "certificates" | "tokens" | "gate" | "migration">;
  readonly trust: Pick<
    Trust,
    "servers" | "certificatesFrom" | "caCertificate" | "gossipKeys" | "agentToken" | "managementToken"
  >;
  /** Prints the validity period of a server's certificate, and the server's current time. */
  readonly askDates: Command;
  /** Revokes the agent tokens that this stack no longer uses. */
  readonly revokeTokens: pulumi.Input<Command>;
  /** Milliseconds between polls of servers that are not ready. */
  readonly pause: number;
}

export const defaultPollIntervalMs = 2_000;

export { defaultPollIntervalMs as usualPause }; // ALIAS
