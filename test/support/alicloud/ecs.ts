import { Image, InstanceType } from "../../../lib/alicloud/ecs-queries";
import { Account } from "./account";
import { ErrorResponse, getList, getNumberedPage, getTokenPage, Handlers, matches, Params } from "./handler";
import { describeInstances, describeResizeTargets, refundSubscriptions } from "./instances";
import { getUsedVcpus, runInstances } from "./run-instances";

/** The limits are from the SDK's documentation of DescribePrice. The discounts are made up. */
const priceUnits: Partial<Record<string, { maxPeriod: number; billedHours: number }>> = {
  Hour: { maxPeriod: 1, billedHours: 1 },
  Month: { maxPeriod: 9, billedHours: 500 },
  Year: { maxPeriod: 5, billedHours: 12 * 400 },
};

export const ecsHandlers: Handlers<"ecs"> = {
  "ecs:RunInstances": runInstances,
  "ecs:DescribeAvailableResource": describeAvailableResource,

  "ecs:DescribeAccountAttributes": (account, params) => {
    const values: Partial<Record<string, string>> = {
      "max-axt-invocation-daily": account.maxDailyCommands?.toString(),
      "max-postpaid-instance-vcpu-count": account.maxVcpus?.toString(),
      "used-postpaid-instance-vcpu-count": String(getUsedVcpus(account)),
      "real-name-authentication": account.realNameAuthentication,
    };
    const AccountAttributeItem = getList(params, "AttributeName")
      .filter((name) => values[name] !== undefined)
      .map((name) => ({ AttributeName: name, AttributeValues: { ValueItem: [{ Value: values[name] }] } }));
    return { AccountAttributeItems: { AccountAttributeItem } };
  },

  "ecs:DescribeImages": (account, params) => {
    const statuses = (params.Status ?? "Available").split(",");
    const images = account.images.filter(
      ({ id, status, osType }) =>
        statuses.includes(status) &&
        matches(params.ImageId, id) &&
        matches(params.OSType, osType) &&
        matches(params.ImageOwnerAlias, id.startsWith("m-") ? "self" : "system"),
    );
    const { items, paging } = getNumberedPage(account, params, images);
    return { Images: { Image: items.map(renderImage) }, ...paging };
  },

  "ecs:DescribeImageSupportInstanceTypes": (account, { ImageId }) => {
    const image = account.images.find(({ id }) => id === ImageId);
    if (!image) throw new ErrorResponse(404, "InvalidImageId.NotFound");
    return renderInstanceTypes(account.instanceTypes.filter((type) => type.architecture === image.architecture));
  },

  "ecs:DescribeInstanceTypes": (account, params) => {
    const ids = getList(params, "InstanceTypes");
    return renderInstanceTypes(account.instanceTypes.filter(({ id }) => ids.length === 0 || ids.includes(id)));
  },

  "ecs:DescribeDisks": (account, params) => {
    // The API does not promise an exact match.
    const named = account.disks.filter(({ name }) => name.includes(params.DiskName ?? ""));
    const ids = JSON.parse(params.DiskIds ?? "null") as string[] | null;
    const disks = named.filter(({ id }) => ids?.includes(id) ?? true);
    const { items, NextToken } = getTokenPage(account, params, disks);
    const Disk = items.map(({ id, name, tags }) => ({
      DiskId: id,
      DiskName: name,
      Tags: { Tag: Object.entries(tags).map(([TagKey, TagValue]) => ({ TagKey, TagValue })) },
    }));
    return { Disks: { Disk }, NextToken };
  },

  "ecs:DescribeInstances": ({ instances, maxPageSize }, params) => {
    const running = instances.map((instance) => ({ ...instance, status: "Running" as const }));
    return describeInstances(running, params, maxPageSize);
  },

  "ecs:DescribeResourcesModification": ({ instances, instanceTypes }, params) => {
    const instance = instances.find(({ id }) => id === params.ResourceId);
    return describeResizeTargets(instance, instanceTypes, params);
  },

  "ecs:ModifyInstanceChargeType": ({ instances }, { InstanceIds = "" }) =>
    refundSubscriptions(instances.filter(({ id }) => InstanceIds.includes(`"${id}"`))),

  "ecs:DescribeSecurityGroups": (account, params) => {
    const groups = account.securityGroups.filter(
      ({ vpcId, name = "" }) => matches(params.VpcId, vpcId) && matches(params.SecurityGroupName, name),
    );
    const { items, NextToken } = getTokenPage(account, params, groups);
    const SecurityGroup = items.map(({ id, vpcId }) => ({ SecurityGroupId: id, VpcId: vpcId, ServiceManaged: false }));
    return { SecurityGroups: { SecurityGroup }, NextToken };
  },

  "ecs:DescribeSecurityGroupAttribute": (account, params) => {
    const group = account.securityGroups.find(({ id }) => id === params.SecurityGroupId);
    if (!group) throw new ErrorResponse(404, "InvalidSecurityGroupId.NotFound");

    const { items, NextToken } = getTokenPage(account, params, group.ingressRules);
    const Permission = items.map((rule) => ({
      Direction: "ingress",
      Policy: rule.policy,
      Priority: String(rule.priority),
      IpProtocol: rule.protocol,
      PortRange: rule.portRange,
      SourceCidrIp: rule.sourceCidr.includes(":") ? "" : rule.sourceCidr,
      Ipv6SourceCidrIp: rule.sourceCidr.includes(":") ? rule.sourceCidr : "",
      SourceGroupId: rule.sourceGroupId ?? "",
    }));
    const InnerAccessPolicy = group.allowsMembers ? "Accept" : "Drop";
    return { SecurityGroupId: group.id, VpcId: group.vpcId, InnerAccessPolicy, Permissions: { Permission }, NextToken };
  },

  "ecs:DescribeKeyPairs": (account, params) => {
    const names = account.keyPairs.filter((name) => matches(params.KeyPairName, name));
    const { items, paging } = getNumberedPage(account, params, names);
    return { KeyPairs: { KeyPair: items.map((KeyPairName) => ({ KeyPairName })) }, ...paging };
  },

  "ecs:DescribeCloudAssistantSettings": (account) => ({
    SessionManagerConfig: { SessionManagerEnabled: account.sessionManagerEnabled },
  }),

  "ecs:DescribePrice": (account, params) => {
    const type = account.instanceTypes.find(({ id }) => id === params.InstanceType);
    if (!type && params.ResourceType !== "disk") throw new ErrorResponse(400, "InvalidInstanceType.ValueNotSupported");

    const period = Number(params.Period ?? 1);
    const unit = priceUnits[params.PriceUnit ?? "Hour"];
    if (!unit || period > unit.maxPeriod) throw new ErrorResponse(400, "InvalidPeriod");

    const diskGiB = Number(params["SystemDisk.Size"] ?? 0) + Number(params["DataDisk.1.Size"] ?? 0);
    const price = ((type?.hourlyPrice ?? 0) + diskGiB * account.hourlyPricePerGiB) * unit.billedHours * period;
    return { PriceInfo: { Price: { Currency: account.currency, OriginalPrice: price, TradePrice: price } } };
  },
};

function describeAvailableResource(account: Account, params: Params): object {
  const { DestinationResource: Type, ZoneId, InstanceType: instanceType } = params;
  if (Type === "SystemDisk" && instanceType === undefined) throw new ErrorResponse(400, "MissingParameter");

  const zones = Object.entries(account.stock).filter(([zone]) => matches(ZoneId, zone));
  const AvailableZone = zones.flatMap(([zone, { instanceTypes, diskCategories }]) => {
    if (instanceType !== undefined && !instanceTypes.includes(instanceType)) return [];

    const SupportedResource =
      Type === "InstanceType"
        ? account.instanceTypes.map(({ id }) => renderStock(id, instanceTypes.includes(id)))
        : diskCategories.map((category) => renderStock(category, true));
    const AvailableResource = [{ Type, SupportedResources: { SupportedResource } }];
    return [{ ZoneId: zone, Status: "Available", AvailableResources: { AvailableResource } }];
  });

  // The API omits the list if nothing matches.
  return AvailableZone.length === 0 ? {} : { AvailableZones: { AvailableZone } };
}

function renderStock(Value: string, inStock: boolean): object {
  return { Value, Status: inStock ? "Available" : "SoldOut", StatusCategory: inStock ? "WithStock" : "WithoutStock" };
}

function renderImage(image: Image): object {
  const ImdsSupport = image.supportsMetadataTokens ? "v2" : "v1";
  return {
    ImageId: image.id,
    ImageName: image.id,
    Status: image.status,
    Architecture: image.architecture,
    OSType: image.osType,
    Size: image.sizeGiB,
    CreationTime: image.createdAt,
    IsSupportCloudinit: image.supportsCloudInit,
    Features: image.supportsMetadataTokens === undefined ? {} : { ImdsSupport },
  };
}

function renderInstanceTypes(types: readonly InstanceType[]): object {
  const InstanceType = types.map(({ id, vcpus, memoryGiB }) => ({
    InstanceTypeId: id,
    CpuCoreCount: vcpus,
    MemorySize: memoryGiB,
  }));
  return { InstanceTypes: { InstanceType } };
}
