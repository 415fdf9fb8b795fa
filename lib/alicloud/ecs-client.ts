import { NonRetryableError } from "../transport/transport";
import { createCloudApi } from "./api";
import { CloudConfig } from "./config";
import { AccessDeniedError } from "./errors";
import { RpcParams } from "./rpc";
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
  "DescribeDisks",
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
  Disks?: { Disk?: { DiskId: string }[] };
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
 * @throws CredentialsError if the credentials are invalid or have expired
 * @throws NonRetryableError if they lack a permission. Its cause is an AccessDeniedError.
 * @throws ApiError for any other permanent failure, or when the retries run out
 */
export type EcsClient = (action: (typeof actions)[number] | OptionalAction, params: RpcParams) => Promise<EcsResponse>;

export function createEcsClient(config: CloudConfig): EcsClient {
  const api = createCloudApi(config, { maxRetryMs: Infinity });
  return (action, params) => api.call<EcsResponse>(`ecs:${action}`, params).catch(explainDenial);
}

function explainDenial(cause: unknown): never {
  if (!(cause instanceof AccessDeniedError)) throw cause;

  const needed = requiredPermissions.join(", ");
  throw new NonRetryableError(`ECS API access denied: ${cause.message}; an update needs ${needed}`, { cause });
}

export function isAccessDenied(error: unknown): boolean {
  return (error as Error).cause instanceof AccessDeniedError;
}
