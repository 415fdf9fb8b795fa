import { Account } from "./account";
import { ErrorResponse, getTokenPage, matches, Params } from "./handler";

export type InstanceStatus = "Starting" | "Running" | "Stopping" | "Stopped";

/** An instance without `vpcId` or `tags` passes every filter on them. */
export interface SimulatedInstance extends Partial<Account["instances"][number]> {
  readonly id: string;
  readonly name: string;
  readonly status: InstanceStatus;
  /** Of a subscription. By default, it is not renewed. */
  readonly renewal?: { readonly status: string; readonly duration: number; readonly unit: string };
}

/** The response of DescribeInstances. */
export function describeInstances(all: readonly SimulatedInstance[], params: Params, maxPageSize = Infinity): object {
  const { VpcId, "Tag.1.Key": tagKey = "", "Tag.1.Value": tagValue, PrivateIpAddresses = "null" } = params;
  const wantedAddresses = JSON.parse(PrivateIpAddresses) as string[] | null;
  const wantedIds = JSON.parse(params.InstanceIds ?? "null") as string[] | null;
  const instances = all
    .filter(({ id }) => wantedIds?.includes(id) ?? true)
    .filter(({ vpcId }) => vpcId === undefined || matches(VpcId, vpcId))
    .filter(({ tags }) => tags === undefined || matches(tagValue, tags[tagKey] ?? ""))
    .filter(({ addresses = [] }) => wantedAddresses?.some((address) => addresses.includes(address)) ?? true);

  const { items, NextToken } = getTokenPage({ maxPageSize }, params, instances);
  const Instance = items.map((instance) => ({
    InstanceId: instance.id,
    InstanceName: instance.name,
    InstanceType: instance.instanceType,
    ImageId: instance.imageId,
    Status: instance.status,
    Cpu: instance.vcpus,
    InstanceChargeType: instance.paidUntil === undefined ? "PostPaid" : "PrePaid",
    ExpiredTime: instance.paidUntil ?? "2099-12-31T15:59Z",
    VpcAttributes: { VpcId: instance.vpcId ?? VpcId, PrivateIpAddress: { IpAddress: instance.addresses } },
    Tags: { Tag: Object.entries(instance.tags ?? {}).map(([TagKey, TagValue]) => ({ TagKey, TagValue })) },
  }));
  return { Instances: { Instance }, NextToken };
}

/** The response of DescribeInstanceAutoRenewAttribute. */
export function describeRenewal({ id, paidUntil, renewal }: SimulatedInstance): object {
  if (paidUntil === undefined) throw new ErrorResponse(403, "ChargeTypeViolation");

  const { status = "Normal", duration = 0, unit = "Month" } = renewal ?? {};
  const attribute = { InstanceId: id, RenewalStatus: status, Duration: duration, PeriodUnit: unit };
  return { InstanceRenewAttributes: { InstanceRenewAttribute: [attribute] } };
}

/** The response of DescribeResourcesModification. It omits the current type, and other CPU architectures. */
export function describeResizeTargets(
  instance: Pick<SimulatedInstance, "instanceType" | "paidUntil"> | undefined,
  types: Account["instanceTypes"],
  { OperationType = "Upgrade" }: Params,
): object {
  if (!instance) throw new ErrorResponse(404, "InvalidInstanceId.NotFound");
  const isSubscription = instance.paidUntil !== undefined;
  if (!isSubscription && OperationType !== "Upgrade") throw new ErrorResponse(400, "InvalidParameter");

  const { architecture = "x86_64", hourlyPrice = 0 } = types.find(({ id }) => id === instance.instanceType) ?? {};
  const SupportedResource = types
    .filter((type) => type.id !== instance.instanceType && type.architecture === architecture)
    .filter((type) => !isSubscription || OperationType === (type.hourlyPrice < hourlyPrice ? "Downgrade" : "Upgrade"))
    .map(({ id }) => ({ Value: id, Status: "Available" }));
  const AvailableResource = [{ Type: "InstanceType", SupportedResources: { SupportedResource } }];
  return { AvailableZones: { AvailableZone: [{ AvailableResources: { AvailableResource } }] } };
}

/**
 * ModifyInstanceChargeType to pay-as-you-go. The formula and the misspelled code are from its API reference.
 * @param quota the vCPU-hours that are left this month
 */
export function refundSubscriptions(
  instances: readonly { paidUntil?: string; vcpus?: number }[],
  quota = 5000,
): object {
  let vcpuHours = 0;
  for (const { paidUntil, vcpus = 2 } of instances) {
    if (paidUntil === undefined) throw new ErrorResponse(400, "InvalidInstanceChargeType.ValueNotSupported");
    vcpuHours += (vcpus * (Date.parse(paidUntil) - Date.now())) / 3_600_000;
  }
  if (vcpuHours > quota) throw new ErrorResponse(400, "QuotaExceed.RufundVcpu");

  for (const instance of instances) delete instance.paidUntil;
  return { OrderId: "1" };
}
