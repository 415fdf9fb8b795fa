import { setTimeout as sleep } from "timers/promises";
import { NonRetryableError } from "../transport/transport";
import { CloudConfig } from "./config";
import { resolveCredentials } from "./credentials";
import { createRpcClient, RpcClient, RpcError, RpcParams } from "./rpc";

/** The ECS actions that a rollout calls. Each has a RAM permission of the same name. */
const actions = [
  "DescribeInstances",
  "DescribeCloudAssistantStatus",
  "RunCommand",
  "DescribeInvocationResults",
  "ModifyInstanceAttribute",
  "RebootInstance",
  "StopInstance",
  "StartInstance",
] as const;

export const requiredPermissions = actions.map((action) => `ecs:${action}`);

/** The response fields that this program reads, across all actions. */
interface EcsResponse {
  Instances?: {
    Instance?: { InstanceId?: string; InstanceName?: string; Status?: string }[];
  };
  NextToken?: string;
  InstanceCloudAssistantStatusSet?: {
    InstanceCloudAssistantStatus?: { InstanceId?: string; CloudAssistantStatus?: string }[];
  };
  InvokeId?: string;
  Invocation?: { InvocationResults?: { InvocationResult?: InvocationResult[] } };
}

export interface InvocationResult {
  readonly InstanceId?: string;
  readonly InvocationStatus?: string;
  readonly ExitCode?: number;
  /** Base64-encoded. */
  readonly Output?: string;
  readonly ErrorCode?: string;
  readonly ErrorInfo?: string;
}

/**
 * Calls an ECS action. Retries network errors, throttling and other transient failures with exponential backoff.
 * @throws NonRetryableError if the credentials are invalid or lack a permission
 * @throws Error for any other permanent failure, or when the retries run out. Its cause is the last RpcError.
 */
export type EcsClient = (action: (typeof actions)[number], params: RpcParams) => Promise<EcsResponse>;

/** Regions whose endpoint does not follow the `ecs.<region>` pattern (docs/facts/cloud.md). */
const legacyEndpoints: Readonly<Record<string, string>> = {
  "cn-hangzhou": "ecs-cn-hangzhou",
  "cn-hangzhou-finance": "ecs",
  "cn-shanghai-finance-1": "ecs-cn-hangzhou",
  "cn-shenzhen-finance-1": "ecs-cn-hangzhou",
  "cn-north-2-gov-1": "ecs",
};

/** HTTP 403 does not identify an auth error: ECS also returns it for instance states, locks and overdue payments. */
const authErrorCodes =
  /^(Forbidden|NoPermission|AccessDenied|Unauthorized)|AccessKey|Signature|SecurityToken|Credentials/;

/** The resource is still busy with an earlier request. */
const busyErrorCodes = /Conflict|Initializing|Processing|NotReady/;

export function getEcsEndpoint(region: string): string {
  const prefix = legacyEndpoints[region] ?? `ecs.${region}`;
  return `${prefix}.aliyuncs.com`;
}

/** How long to keep retrying a call that failed with this error. Zero means that the error is permanent. */
export function getRetryWindowMs({ code = "", statusCode }: RpcError): number {
  if (busyErrorCodes.test(code)) return 5 * 60_000;

  const isTransient = code.includes("Throttling") || statusCode === undefined || statusCode >= 500;
  return isTransient ? 60_000 : 0;
}

/** Creates a client with the same endpoint and credentials as the alicloud provider. */
export function createEcsClient(config: CloudConfig): EcsClient {
  let client: RpcClient | undefined;

  return async (action, params) => {
    // Created on first use. A preview makes no calls, so it does not have to load the SDK or resolve credentials.
    client ??= createRpcClient(
      config.endpoint ?? getEcsEndpoint(config.region),
      "2014-05-26",
      resolveCredentials(config),
    );

    const startedAt = Date.now();
    for (let attempt = 1; ; attempt++) {
      try {
        return (await client(action, params)) as EcsResponse;
      } catch (error) {
        throwUnlessRetryable(error, Date.now() - startedAt);
      }
      await sleep(getBackoffMs(attempt));
    }
  };
}

function throwUnlessRetryable(error: unknown, elapsedMs: number): void {
  if (error instanceof NonRetryableError) throw error;

  const { code = "", statusCode, message } = error as RpcError;
  if (statusCode === 401 || authErrorCodes.test(code)) {
    throw new NonRetryableError(
      `ECS API access denied: ${code}, ${message}; the credentials need ${requiredPermissions.join(", ")}`,
    );
  }
  if (elapsedMs >= getRetryWindowMs(error as RpcError)) {
    // Errors from the credentials library can contain a request URL, whose query has the key ID and the signature.
    const redacted = message.replace(/\?\S*/g, "");
    throw new Error(`ECS API request failed: ${code} ${redacted}`, { cause: error });
  }
}

/** Exponential backoff with jitter. */
function getBackoffMs(attempt: number): number {
  return Math.min(500 * 2 ** attempt, 15_000) * (0.5 + Math.random() / 2);
}
