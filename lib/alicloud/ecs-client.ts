import { NonRetryableError } from "../transport/transport";
import { CloudConfig } from "./config";
import { resolveCredentials } from "./credentials";
import { getEcsEndpoint } from "./endpoints";
import { isAuthErrorCode } from "./errors";
import { redactUrls, retryTransientErrors } from "./retry";
import { createRpcClient, RpcClient, RpcError, RpcParams } from "./rpc";
import type { StockResponse } from "./stock-queries";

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

/** A rollout continues without these permissions. */
type OptionalAction = "DescribeInstanceAutoRenewAttribute" | "DescribeResourcesModification" | "DescribeUserData";

export const requiredPermissions = actions.map((action) => `ecs:${action}`);

/** The response fields that this program reads, across all actions. */
interface EcsResponse extends StockResponse {
  Instances?: { Instance?: EcsInstance[] };
  InstanceRenewAttributes?: {
    InstanceRenewAttribute?: { RenewalStatus?: string; Duration?: number; PeriodUnit?: string }[];
  };
  UserData?: string;
  NextToken?: string;
  InstanceCloudAssistantStatusSet?: {
    InstanceCloudAssistantStatus?: { InstanceId?: string; CloudAssistantStatus?: string }[];
  };
  InvokeId?: string;
  Invocation?: { NextToken?: string; InvocationResults?: { InvocationResult?: InvocationResult[] } };
}

export interface EcsInstance {
  readonly InstanceId?: string;
  readonly InstanceName?: string;
  readonly InstanceType?: string;
  readonly Status?: string;
  readonly InstanceChargeType?: string;
  readonly VpcAttributes?: { PrivateIpAddress?: { IpAddress?: string[] } };
  readonly Tags?: { Tag?: { TagKey?: string; TagValue?: string }[] };
}

export interface InvocationResult {
  readonly InstanceId?: string;
  readonly InvocationStatus?: string;
  readonly ExitCode?: number;
  /** Base64-encoded. */
  readonly Output?: string;
  /** Bytes of output that Cloud Assistant discarded. */
  readonly Dropped?: number;
  readonly ErrorCode?: string;
  readonly ErrorInfo?: string;
}

/**
 * Calls an ECS action. Retries network errors, throttling and other transient failures with exponential backoff.
 * @throws NonRetryableError if the credentials are invalid or lack a permission
 * @throws Error for any other permanent failure, or when the retries run out. Its cause is the last RpcError.
 */
export type EcsClient = (action: (typeof actions)[number] | OptionalAction, params: RpcParams) => Promise<EcsResponse>;

/** Creates a client with the same endpoint and credentials as the alicloud provider. */
export function createEcsClient(config: CloudConfig): EcsClient {
  let client: RpcClient | undefined;

  return async (action, params) => {
    // Created on first use. Most previews make no calls, so they do not have to load the SDK or resolve credentials.
    const call = (client ??= createRpcClient(
      config.endpoint ?? getEcsEndpoint(config.region),
      "2014-05-26",
      resolveCredentials(config),
    ));

    try {
      return (await retryTransientErrors(() => call(action, params))) as EcsResponse;
    } catch (error) {
      throw explainError(error);
    }
  };
}

function explainError(error: unknown): Error {
  if (error instanceof NonRetryableError) return error;

  const { code = "", statusCode, message } = error as RpcError;
  if (statusCode === 401 || isAuthErrorCode(code)) {
    return new NonRetryableError(
      `ECS API access denied: ${code}, ${message}; the credentials need ${requiredPermissions.join(", ")}`,
    );
  }
  return new Error(`ECS API request failed: ${code} ${redactUrls(message)}`, { cause: error });
}
