import { CloudApi } from "./api";
import { ignoreNotFound } from "./errors";
import { listByPageNumber, listByToken } from "./paging";
import { RpcParams } from "./rpc";

export interface Image {
  readonly id: string;
  /** Such as `Available` or `Deprecated`. */
  readonly status: string;
  /** `x86_64`, `arm64` or `i386`. */
  readonly architecture: string;
  /** `linux` or `windows`. */
  readonly osType: string;
  readonly sizeGiB: number;
  /** ISO 8601. */
  readonly createdAt: string;
  readonly supportsCloudInit: boolean;
  /** Undefined if the API does not report it. */
  readonly supportsMetadataTokens: boolean | undefined;
}

export interface InstanceType {
  readonly id: string;
  readonly vcpus: number;
  readonly memoryGiB: number;
}

export interface Instance {
  readonly id: string;
  readonly name: string;
  readonly addresses: readonly string[];
  readonly instanceType: string;
  readonly imageId: string;
  readonly vcpus: number;
  readonly tags: Readonly<Record<string, string>>;
  /** When the subscription ends, in ISO 8601. Absent for a pay-as-you-go instance. */
  readonly paidUntil?: string;
}

export interface SecurityGroup {
  readonly id: string;
  readonly vpcId: string;
  /** Whether the members can reach each other without a rule. Always false for an advanced group. */
  readonly allowsMembers: boolean;
  readonly ingressRules: readonly IngressRule[];
}

export interface IngressRule {
  /** `Accept` or `Drop`. */
  readonly policy: string;
  /** 1 is the highest. */
  readonly priority: number;
  /** Such as `TCP`, `UDP` or `ALL`. */
  readonly protocol: string;
  /** Such as `8301/8301`, or `-1/-1` for all ports. Empty if the rule uses a port list. */
  readonly portRange: string;
  /** Empty if the source is a security group or a prefix list. */
  readonly sourceCidr: string;
  /** Set if the source is a security group. */
  readonly sourceGroupId?: string;
}

interface ImageResponse {
  ImageId: string;
  Status?: string;
  Architecture?: string;
  OSType?: string;
  Size?: number;
  CreationTime?: string;
  IsSupportCloudinit?: boolean;
  Features?: { ImdsSupport?: string };
}

interface InstanceTypesResponse {
  InstanceTypes?: { InstanceType?: { InstanceTypeId: string; CpuCoreCount?: number; MemorySize?: number }[] };
}

interface InstanceResponse {
  InstanceId: string;
  InstanceName?: string;
  InstanceType?: string;
  ImageId?: string;
  Cpu?: number;
  InstanceChargeType?: string;
  ExpiredTime?: string;
  VpcAttributes?: { PrivateIpAddress?: { IpAddress?: string[] } };
  Tags?: { Tag?: { TagKey: string; TagValue?: string }[] };
}

/** Finds an image in any status. By default, the API hides all but the available ones. */
export async function findImage(api: CloudApi, id: string): Promise<Image | undefined> {
  const status = "Creating,Waiting,Available,UnAvailable,CreateFailed,Deprecated";
  const images = await ignoreNotFound(listImages(api, { ImageId: id, Status: status, ShowExpired: true }));
  return images?.find((image) => image.id === id);
}

/** The available Linux images that Alibaba Cloud publishes. */
export function listPublicImages(api: CloudApi): Promise<Image[]> {
  return listImages(api, { ImageOwnerAlias: "system", OSType: "linux" });
}

function listImages(api: CloudApi, filter: RpcParams): Promise<Image[]> {
  return listByPageNumber(async (PageNumber) => {
    const page = await api.call<{ Images?: { Image?: ImageResponse[] }; TotalCount?: number }>("ecs:DescribeImages", {
      RegionId: api.region,
      ...filter,
      PageNumber,
      PageSize: 100,
    });
    return { items: page.Images?.Image?.map(toImage), total: page.TotalCount };
  });
}

function toImage(response: ImageResponse): Image {
  const imdsSupport = response.Features?.ImdsSupport;
  return {
    id: response.ImageId,
    status: response.Status ?? "",
    architecture: response.Architecture ?? "",
    osType: response.OSType ?? "",
    sizeGiB: response.Size ?? 0,
    createdAt: response.CreationTime ?? "",
    supportsCloudInit: response.IsSupportCloudinit !== false,
    supportsMetadataTokens: imdsSupport ? imdsSupport !== "v1" : undefined,
  };
}

/** The instance types that can run an image. */
export async function listImageInstanceTypes(api: CloudApi, imageId: string): Promise<InstanceType[]> {
  const params = { RegionId: api.region, ImageId: imageId };
  return toInstanceTypes(await api.call("ecs:DescribeImageSupportInstanceTypes", params));
}

/** @param ids at most 10. Unknown ones are left out of the result. */
export async function describeInstanceTypes(api: CloudApi, ids: readonly string[]): Promise<InstanceType[]> {
  return toInstanceTypes(await api.call("ecs:DescribeInstanceTypes", { InstanceTypes: ids }));
}

function toInstanceTypes({ InstanceTypes }: InstanceTypesResponse): InstanceType[] {
  return (InstanceTypes?.InstanceType ?? []).map(({ InstanceTypeId, CpuCoreCount = 0, MemorySize = 0 }) => ({
    id: InstanceTypeId,
    vcpus: CpuCoreCount,
    memoryGiB: MemorySize,
  }));
}

export function listTaggedInstances(api: CloudApi, vpcId: string, key: string, value: string): Promise<Instance[]> {
  return listByToken(async (NextToken) => {
    const page = await api.call<{ Instances?: { Instance?: InstanceResponse[] }; NextToken?: string }>(
      "ecs:DescribeInstances",
      { RegionId: api.region, VpcId: vpcId, Tag: [{ Key: key, Value: value }], MaxResults: 100, NextToken },
    );
    return { items: page.Instances?.Instance?.map(toInstance), next: page.NextToken };
  });
}

function toInstance(response: InstanceResponse): Instance {
  return {
    id: response.InstanceId,
    name: response.InstanceName ?? "",
    addresses: response.VpcAttributes?.PrivateIpAddress?.IpAddress ?? [],
    instanceType: response.InstanceType ?? "",
    imageId: response.ImageId ?? "",
    vcpus: response.Cpu ?? 0,
    tags: toTags(response.Tags),
    ...(response.InstanceChargeType === "PrePaid" && { paidUntil: response.ExpiredTime ?? "" }),
  };
}

export async function findSecurityGroup(api: CloudApi, id: string): Promise<SecurityGroup | undefined> {
  interface Response {
    VpcId?: string;
    InnerAccessPolicy?: string;
    NextToken?: string;
    Permissions?: { Permission?: Partial<Record<string, string>>[] };
  }

  const pages = await ignoreNotFound(
    listByToken(async (NextToken) => {
      const params = { RegionId: api.region, SecurityGroupId: id, Direction: "ingress", MaxResults: 1000, NextToken };
      const page = await api.call<Response>("ecs:DescribeSecurityGroupAttribute", params);
      return { items: [page], next: page.NextToken };
    }),
  );
  const [first] = pages ?? [];
  if (pages === undefined || first === undefined) return undefined;

  const ingressRules = pages
    .flatMap(({ Permissions }) => Permissions?.Permission ?? [])
    // Consul uses only IPv4.
    .filter(({ Ipv6SourceCidrIp }) => !Ipv6SourceCidrIp)
    .map(({ Policy = "", Priority = "1", IpProtocol = "", PortRange = "", SourceCidrIp = "", SourceGroupId = "" }) => ({
      policy: Policy,
      priority: Number(Priority),
      protocol: IpProtocol.toUpperCase(),
      portRange: PortRange,
      sourceCidr: SourceCidrIp,
      ...(SourceGroupId !== "" && { sourceGroupId: SourceGroupId }),
    }));
  return { id, vpcId: first.VpcId ?? "", allowsMembers: first.InnerAccessPolicy === "Accept", ingressRules };
}

/** The security groups in a VPC that an instance can join. Groups that a cloud service manages are left out. */
export function listSecurityGroupIds(api: CloudApi, vpcId: string, name?: string): Promise<string[]> {
  return listByToken(async (NextToken) => {
    const page = await api.call<{
      SecurityGroups?: { SecurityGroup?: { SecurityGroupId: string; ServiceManaged?: boolean }[] };
      NextToken?: string;
    }>("ecs:DescribeSecurityGroups", {
      RegionId: api.region,
      VpcId: vpcId,
      SecurityGroupName: name,
      MaxResults: 100,
      NextToken,
    });

    const groups = page.SecurityGroups?.SecurityGroup?.filter(({ ServiceManaged }) => !ServiceManaged);
    return { items: groups?.map(({ SecurityGroupId }) => SecurityGroupId), next: page.NextToken };
  });
}

export async function hasKeyPair(api: CloudApi, name: string): Promise<boolean> {
  const keyPairs = await listByPageNumber(async (PageNumber) => {
    const page = await api.call<{ KeyPairs?: { KeyPair?: { KeyPairName?: string }[] }; TotalCount?: number }>(
      "ecs:DescribeKeyPairs",
      { RegionId: api.region, KeyPairName: name, PageNumber, PageSize: 50 },
    );
    return { items: page.KeyPairs?.KeyPair, total: page.TotalCount };
  });

  // The filter is a pattern, so it can match other names.
  return keyPairs.some(({ KeyPairName }) => KeyPairName === name);
}

export async function isSessionManagerEnabled(api: CloudApi): Promise<boolean> {
  const { SessionManagerConfig } = await api.call<{ SessionManagerConfig?: { SessionManagerEnabled?: boolean } }>(
    "ecs:DescribeCloudAssistantSettings",
    { RegionId: api.region, SettingType: ["SessionManagerConfig"] },
  );
  return SessionManagerConfig?.SessionManagerEnabled === true;
}

/** The disks in the region that have exactly this name, attached or not. */
export async function listDisks(api: CloudApi, name: string): Promise<Pick<Instance, "id" | "tags">[]> {
  const disks = await listByToken(async (NextToken) => {
    const page = await api.call<{
      Disks?: { Disk?: { DiskId: string; DiskName?: string; Tags?: InstanceResponse["Tags"] }[] };
      NextToken?: string;
    }>("ecs:DescribeDisks", { RegionId: api.region, DiskName: name, MaxResults: 100, NextToken });
    return { items: page.Disks?.Disk, next: page.NextToken };
  });

  // The API does not promise an exact match.
  return disks
    .filter(({ DiskName }) => DiskName === name)
    .map(({ DiskId, Tags }) => ({ id: DiskId, tags: toTags(Tags) }));
}

function toTags(tags: InstanceResponse["Tags"]): Instance["tags"] {
  return Object.fromEntries((tags?.Tag ?? []).map(({ TagKey, TagValue = "" }) => [TagKey, TagValue]));
}
