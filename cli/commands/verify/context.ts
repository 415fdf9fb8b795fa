import { setTimeout as sleep } from "timers/promises";
import type { ConsulClient, Request, Response } from "../../../lib/consul/client";
import { hasStatus, KubernetesApi } from "../../../lib/kubernetes/api";
import { NonRetryableError } from "../../../lib/transport/transport";
import type { PlainSettings } from "../../../settings";
import { Check, hasFailure } from "./report";

/** A deployment, and the connections to it. */
export interface Target {
  /** The stack that manages the agents. */
  readonly stack: string;
  readonly component: string | undefined;
  readonly settings: PlainSettings;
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
  /** Secret. Undefined if gossip is not encrypted. */
  readonly gossipKey: string | undefined;
  readonly aclsEnabled: boolean;
  /** Whether the settings let requests without a token write, as they do during a migration. */
  readonly allowsAnonymousWrites: boolean;
}

/** One run of `verify`. */
export interface Context extends Target {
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
  let deadline: number | undefined;
  for (;;) {
    const result = await attempt();

    // Counted from the first failure, so that one slow attempt is never the only one.
    deadline ??= Date.now() + timeoutSeconds * 1000;
    if (isFinal(result) || Date.now() >= deadline || signal.aborted) return result;
    await sleep(retryDelayMs);
  }
}

/** Repeats a check while it fails. @param describeError turns an error of the attempt into a failed check */
export function retryCheck(
  context: Context,
  attempt: () => Promise<Check>,
  describeError: (message: string) => Check,
): Promise<Check> {
  const attemptOnce = (): Promise<Check> => attempt().catch((error: unknown) => describeError(explain(error)));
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
