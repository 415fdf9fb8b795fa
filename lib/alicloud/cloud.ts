import type { Command } from "../consul/commands";
import type { CommandResult, Host } from "../transport/transport";
import type { Renewal } from "./billing";

/** The ECS operations that a rollout needs. None of them requires network access to the VPC. */
export interface Cloud {
  /** Lists the instances in a VPC that have the tag. */
  machines(vpcId: string, tag: { readonly key: string; readonly value: string }): Promise<Host[]>;
  /** @returns undefined if the instance does not exist */
  findInstance(id: string): Promise<Host | undefined>;
  /**
   * Runs a command as root on each instance and returns its standard output, which is never truncated. A failure on an
   * instance is returned as its result, not thrown.
   * @param timeoutSeconds defaults to 120
   */
  run(ids: readonly string[], command: Command, timeoutSeconds?: number): Promise<ReadonlyMap<string, CommandResult>>;
  /**
   * Replaces an instance's user data. It runs after the next restart; until then the instance may not see it.
   * @param userData base64-encoded; contains secrets
   * @throws MustBeStoppedError
   */
  storeUserData(id: string, userData: string): Promise<void>;
  /** @returns what the instance runs at its next restart, in base64. Undefined if the credentials lack the permission */
  readUserData(id: string): Promise<string | undefined>;
  /** Requests a reboot, a stop (which keeps the capacity reserved) or a start. May return before the action begins. */
  power(id: string, action: PowerAction): Promise<void>;
  /**
   * Lists an instance's type, and the types that it can change to.
   * @returns undefined if the credentials lack the permission
   */
  listAllowedTypes(id: string): Promise<string[] | undefined>;
  /** @returns undefined if the instance is pay-as-you-go, or does not exist */
  readRenewal(id: string): Promise<Renewal | undefined>;
  /** @returns those of the IDs whose disks exist, attached or not */
  listExistingDisks(ids: readonly string[]): Promise<string[]>;
}

export type PowerAction = "reboot" | "stop" | "start";

export const assistantOfflineMessage = "the Cloud Assistant agent is not online";

/** ECS rejected new user data because the instance is not stopped. */
export class MustBeStoppedError extends Error {}
