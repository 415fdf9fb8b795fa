import type { ConsulClient, Request, Response } from "../../../lib/consul/api/client";
import { hasStatus, KubernetesApi } from "../../../lib/kubernetes/api";
import { Pending, poll } from "../../../lib/util/poll";
import { NonRetryableError, Transport } from "../../../lib/transport/transport";
import type { PlainSettings } from "../../../settings";
import { hasFailure } from "../../report/finding";
import { HopCheck } from "./report";

/** A deployment, and the connections to it. */
export interface Cluster {
  /** The stack that manages the agents, as a suggested command must name it. */
  readonly stack: string;
  readonly component: string | undefined;
  readonly settings: PlainSettings;
  /** The stack's output. The settings of an agent stack do not have it. */
  readonly datacenter: string;
  readonly namespace: string;
  readonly api: KubernetesApi;
  /** A client that runs in a pod and sends its requests to that pod's CONSUL_HTTP_ADDR. @param token "" for none */
  readonly connectFromPod: (pod: string, token: string) => ConsulClient;
  /** A client with the management token. It never runs in the pods that `verify` creates. */
  readonly admin: ConsulClient;
  /** Whether `admin` runs on a server. Otherwise it goes through an agent. */
  readonly adminRunsOnServer: boolean;
  /** The servers that the deployment manages. Empty for existing servers. */
  readonly serverNames: readonly string[];
  readonly serverAddresses: readonly string[];
  /** The servers, if they send alerts and their stack can be read. */
  readonly alertSenders?: Transport | undefined;
  /** Secret. Undefined if gossip is not encrypted. */
  readonly gossipKey: string | undefined;
  readonly aclsEnabled: boolean;
  /** Whether the settings let requests without a token write, as they do during a migration. */
  readonly allowsAnonymousWrites: boolean;
}

/** One run of `verify`. */
export interface Context extends Cluster {
  readonly runName: string;
  /** How long to retry a failing hop. */
  readonly timeoutSeconds: number;
  readonly signal: AbortSignal;
}

const retryDelayMs = 1000;

/**
 * Repeats an attempt until its result is final, the timeout has passed, or the run is interrupted. An attempt is never
 * abandoned, so that it cannot create something after the cleanup.
 * @returns the last result
 */
export async function retryUntil<T>(
  { timeoutSeconds, signal }: Pick<Context, "timeoutSeconds" | "signal">,
  attempt: () => Promise<T>,
  isFinal: (result: T) => boolean,
): Promise<T> {
  // The timeout starts after the first attempt, so that one slow attempt is never the only one.
  let last = await attempt();
  let checks = 0;

  const check = async (): Promise<T | Pending> => {
    if (checks++ > 0) last = await attempt();
    return isFinal(last) ? last : new Pending("the result is not final");
  };

  try {
    return await poll<T>(check, {
      timeoutMs: timeoutSeconds * 1000,
      intervalMs: retryDelayMs,
      signal,
      onTimeout: () => last,
    });
  } catch (error) {
    if (signal.aborted && error === signal.reason) return last;
    throw error;
  }
}

/** Repeats a check while it fails. @param describeError turns an error of the attempt into a failed check */
export function retryCheck(
  context: Context,
  attempt: () => Promise<HopCheck>,
  describeError: (message: string) => HopCheck,
): Promise<HopCheck> {
  const attemptOnce = (): Promise<HopCheck> => attempt().catch((error: unknown) => describeError(explain(error)));
  return retryUntil(context, attemptOnce, (check) => !hasFailure([check]));
}

/**
 * Returns the message of an error that shows a fault in the deployment.
 * @throws the error if the user lacks a permission, which says nothing about the deployment
 */
export function explain(error: unknown): string {
  if (error instanceof NonRetryableError || hasStatus(error, 401, 403)) throw error;
  return (error as Error).message;
}

export async function sendOne(client: ConsulClient, request: Request): Promise<Response> {
  const [response] = await client.send([request]);
  return response ?? { request, status: 0, text: "" };
}
