import { CloudApi } from "./api";
import { hoursPerMonth } from "./billing";
import { ApiError } from "./errors";
import { RpcParams } from "./rpc";

export interface Money {
  readonly amount: number;
  /** Such as `CNY` or `USD`. */
  readonly currency: string;
}

export interface AccountLimits {
  /** The quota and usage of pay-as-you-go vCPUs in the region. Undefined if the API does not report them. */
  readonly maxVcpus: number | undefined;
  readonly usedVcpus: number | undefined;
  /** Real-name registration, which instances in mainland China require. Undefined if the API reports no known value. */
  readonly isVerified: boolean | undefined;
}

export interface DiskSpec {
  readonly category: string;
  readonly size: number;
  readonly performanceLevel?: string | undefined;
}

export interface InstanceSpec {
  readonly zone: string;
  readonly instanceType: string;
  readonly systemDisk: DiskSpec;
  readonly dataDisk: DiskSpec;
}

/** The ARN of the user or role that the credentials belong to. */
export async function getCallerArn(api: CloudApi): Promise<string> {
  const { Arn } = await api.call<{ Arn: string }>("sts:GetCallerIdentity");
  return Arn;
}

/** The document of a custom RAM policy, as JSON. Undefined if there is no such policy. */
export async function findPolicyDocument(api: CloudApi, name: string): Promise<string | undefined> {
  try {
    const { DefaultPolicyVersion } = await api.call<{ DefaultPolicyVersion?: { PolicyDocument?: string } }>(
      "ram:GetPolicy",
      { PolicyType: "Custom", PolicyName: name },
    );
    return DefaultPolicyVersion?.PolicyDocument ?? "";
  } catch (error) {
    if (error instanceof ApiError && error.code === "EntityNotExist.Policy") return undefined;
    throw error;
  }
}

export async function hasRole(api: CloudApi, name: string): Promise<boolean> {
  try {
    await api.call("ram:GetRole", { RoleName: name });
    return true;
  } catch (error) {
    if (error instanceof ApiError && error.code === "EntityNotExist.Role") return false;
    throw error;
  }
}

/** Cash plus credit. Negative if the account is overdue. */
export async function getBalance(api: CloudApi): Promise<Money> {
  const action = "bss:QueryAccountBalance";
  const response = await api.call<{
    Code?: string;
    Message?: string;
    Data?: { AvailableAmount?: string; Currency?: string };
  }>(action);

  // The billing API reports some errors with HTTP 200, and formats amounts with thousands separators.
  const amount = Number.parseFloat(response.Data?.AvailableAmount?.replaceAll(",", "") ?? "");
  if (Number.isNaN(amount)) {
    throw new ApiError(action, { code: response.Code, statusCode: 200, message: response.Message ?? "no balance" });
  }
  return { amount, currency: response.Data?.Currency ?? "" };
}

/** Whether each documented value of `real-name-authentication` lets the account create instances. */
const realNameValues: Partial<Record<string, boolean>> = { yes: true, unnecessary: true, none: false };

/** @returns the value of each attribute, if the account has it */
async function getAccountAttributes(api: CloudApi, names: string[]): Promise<(string | undefined)[]> {
  const { AccountAttributeItems } = await api.call<{
    AccountAttributeItems?: {
      AccountAttributeItem?: { AttributeName?: string; AttributeValues?: { ValueItem?: { Value?: string }[] } }[];
    };
  }>("ecs:DescribeAccountAttributes", { RegionId: api.region, AttributeName: names });

  const items = AccountAttributeItems?.AccountAttributeItem ?? [];
  return names.map(
    (name) => items.find(({ AttributeName }) => AttributeName === name)?.AttributeValues?.ValueItem?.[0]?.Value,
  );
}

/** How many Cloud Assistant commands the account may run per day in the region, if ECS reports that. */
export async function getDailyCommandQuota(api: CloudApi): Promise<number | undefined> {
  const [value] = await getAccountAttributes(api, ["max-axt-invocation-daily"]);
  // The meaning of 0 is not documented.
  return Number(value) > 0 ? Number(value) : undefined;
}

export async function getAccountLimits(api: CloudApi): Promise<AccountLimits> {
  const names = ["max-postpaid-instance-vcpu-count", "used-postpaid-instance-vcpu-count", "real-name-authentication"];
  const [max, used, verified] = await getAccountAttributes(api, names);
  return {
    maxVcpus: max ? Number(max) : undefined,
    usedVcpus: used ? Number(used) : undefined,
    isVerified: realNameValues[verified ?? ""],
  };
}

/**
 * The price of an instance and its disks for one month, after the account's discounts.
 * @param months the term of the instance's subscription, if any. The data disk is always pay-as-you-go.
 */
export async function getMonthlyPrice(api: CloudApi, spec: InstanceSpec, months?: number): Promise<Money> {
  const dataDisk = {
    "DataDisk.1.Category": spec.dataDisk.category,
    "DataDisk.1.Size": spec.dataDisk.size,
    "DataDisk.1.PerformanceLevel": spec.dataDisk.performanceLevel,
  };

  if (months === undefined) {
    const { amount, currency } = await getPrice(api, { ...describeInstance(spec), ...dataDisk, PriceUnit: "Hour" });
    return { amount: amount * hoursPerMonth, currency };
  }

  const forTerm = await getTermPrice(api, spec, months);
  const hourly = await getPrice(api, { ...dataDisk, ResourceType: "disk", PriceUnit: "Hour" });
  return { amount: forTerm.amount / months + hourly.amount * hoursPerMonth, currency: forTerm.currency };
}

/** What ECS charges at once for the subscription of an instance and its system disk. */
export function getTermPrice(api: CloudApi, spec: InstanceSpec, months: number): Promise<Money> {
  // Unlike RunInstances, DescribePrice accepts at most 9 months.
  const term = months < 12 ? { PriceUnit: "Month", Period: months } : { PriceUnit: "Year", Period: months / 12 };
  return getPrice(api, { ...describeInstance(spec), ...term });
}

function describeInstance(spec: InstanceSpec): RpcParams {
  return {
    ResourceType: "instance",
    ZoneId: spec.zone,
    InstanceType: spec.instanceType,
    "SystemDisk.Category": spec.systemDisk.category,
    "SystemDisk.Size": spec.systemDisk.size,
    "SystemDisk.PerformanceLevel": spec.systemDisk.performanceLevel,
  };
}

async function getPrice(api: CloudApi, params: RpcParams): Promise<Money> {
  const action = "ecs:DescribePrice";
  const { PriceInfo } = await api.call<{ PriceInfo?: { Price?: { TradePrice?: number; Currency?: string } } }>(action, {
    RegionId: api.region,
    ...params,
  });

  const { TradePrice: amount, Currency: currency = "" } = PriceInfo?.Price ?? {};
  if (amount === undefined) throw new ApiError(action, { message: "the response has no price" });
  return { amount, currency };
}
