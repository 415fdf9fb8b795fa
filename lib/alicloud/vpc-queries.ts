import { CloudApi } from "./api";
import { ignoreNotFound } from "./errors";
import { listByPageNumber, listByToken } from "./paging";

export interface Vpc {
  readonly id: string;
  /** The primary CIDR block, then the secondary ones. */
  readonly cidrs: readonly string[];
}

export interface VSwitch {
  readonly id: string;
  readonly name: string;
  readonly vpcId: string;
  readonly zone: string;
  readonly cidr: string;
  /** `Available` or `Pending`. */
  readonly status: string;
  readonly freeAddressCount: number;
  readonly routeTableId: string;
}

/** An active SNAT entry of an Internet NAT gateway. It applies to a vSwitch or to a CIDR block. */
export interface SnatEntry {
  readonly natGatewayId: string;
  readonly vswitchId: string | undefined;
  readonly cidr: string | undefined;
}

export interface NextHop {
  /** Such as `NatGateway`, `Instance` or `Attachment` (a transit router). */
  readonly type: string;
  readonly id: string;
}

export interface Route {
  /** A CIDR block, or the ID of a prefix list. */
  readonly destination: string;
  readonly nextHop: NextHop;
}

interface RouteResponse {
  DestinationCidrBlock: string;
  NextHops?: { NextHop?: { NextHopType?: string; NextHopId?: string }[] };
}

interface VSwitchResponse {
  VSwitchId?: string;
  VSwitchName?: string;
  VpcId?: string;
  ZoneId?: string;
  CidrBlock?: string;
  Status?: string;
  AvailableIpAddressCount?: number;
  RouteTable?: { RouteTableId?: string };
}

const pageSize = 50;

export async function findVpc(api: CloudApi, id: string): Promise<Vpc | undefined> {
  const { Vpcs } = await api.call<{
    Vpcs?: { Vpc?: { VpcId: string; CidrBlock: string; SecondaryCidrBlocks?: { SecondaryCidrBlock?: string[] } }[] };
  }>("vpc:DescribeVpcs", { RegionId: api.region, VpcId: id });

  const vpc = Vpcs?.Vpc?.find(({ VpcId }) => VpcId === id);
  return vpc && { id, cidrs: [vpc.CidrBlock, ...(vpc.SecondaryCidrBlocks?.SecondaryCidrBlock ?? [])] };
}

export async function findVSwitch(api: CloudApi, id: string): Promise<VSwitch | undefined> {
  const params = { RegionId: api.region, VSwitchId: id };
  const response = await ignoreNotFound(api.call<VSwitchResponse>("vpc:DescribeVSwitchAttributes", params));

  // For an unknown ID, the API may also succeed with empty fields.
  return response?.VSwitchId === id ? toVSwitch(response) : undefined;
}

export function listVSwitches(api: CloudApi, vpcId: string): Promise<VSwitch[]> {
  return listByPageNumber(async (PageNumber) => {
    const page = await api.call<{ VSwitches?: { VSwitch?: VSwitchResponse[] }; TotalCount?: number }>(
      "vpc:DescribeVSwitches",
      { RegionId: api.region, VpcId: vpcId, PageNumber, PageSize: pageSize },
    );
    return { items: page.VSwitches?.VSwitch?.map(toVSwitch), total: page.TotalCount };
  });
}

function toVSwitch(response: VSwitchResponse): VSwitch {
  return {
    id: response.VSwitchId ?? "",
    name: response.VSwitchName ?? "",
    vpcId: response.VpcId ?? "",
    zone: response.ZoneId ?? "",
    cidr: response.CidrBlock ?? "",
    status: response.Status ?? "",
    freeAddressCount: response.AvailableIpAddressCount ?? 0,
    routeTableId: response.RouteTable?.RouteTableId ?? "",
  };
}

/** @param address must be inside the vSwitch */
export async function isAddressFree(api: CloudApi, vswitchId: string, address: string): Promise<boolean> {
  const params = { RegionId: api.region, VSwitchId: vswitchId, PrivateIpAddress: address };
  const response = await api.call<{ CanAllocate?: boolean }>("vpc:CheckCanAllocateVpcPrivateIpAddress", params);
  return response.CanAllocate === true;
}

/** The SNAT entries that give resources in a VPC access to the internet. */
export async function listSnatEntries(api: CloudApi, vpcId: string): Promise<SnatEntry[]> {
  const gateways = await listByPageNumber(async (PageNumber) => {
    const page = await api.call<{
      NatGateways?: {
        NatGateway?: { NatGatewayId: string; BusinessStatus?: string; SnatTableIds?: { SnatTableId?: string[] } }[];
      };
      TotalCount?: number;
    }>("vpc:DescribeNatGateways", {
      RegionId: api.region,
      VpcId: vpcId,
      NetworkType: "internet",
      PageNumber,
      PageSize: pageSize,
    });
    return { items: page.NatGateways?.NatGateway, total: page.TotalCount };
  });

  const entries: SnatEntry[] = [];
  for (const { NatGatewayId, BusinessStatus, SnatTableIds } of gateways) {
    if (BusinessStatus === "FinancialLocked") continue;
    for (const tableId of SnatTableIds?.SnatTableId ?? []) {
      entries.push(...(await listSnatTable(api, NatGatewayId, tableId)));
    }
  }
  return entries;
}

async function listSnatTable(api: CloudApi, natGatewayId: string, tableId: string): Promise<SnatEntry[]> {
  const entries = await listByPageNumber(async (PageNumber) => {
    const page = await api.call<{
      SnatTableEntries?: { SnatTableEntry?: { Status?: string; SourceVSwitchId?: string; SourceCIDR?: string }[] };
      TotalCount?: number;
    }>("vpc:DescribeSnatTableEntries", { RegionId: api.region, SnatTableId: tableId, PageNumber, PageSize: pageSize });
    return { items: page.SnatTableEntries?.SnatTableEntry, total: page.TotalCount };
  });

  const omitEmpty = (value: string | undefined) => (value === "" ? undefined : value);
  return entries
    .filter(({ Status }) => Status === "Available")
    .map((entry) => ({ natGatewayId, vswitchId: omitEmpty(entry.SourceVSwitchId), cidr: omitEmpty(entry.SourceCIDR) }));
}

/** The next hops of a route table's 0.0.0.0/0 route. Empty if it has none. */
export async function listDefaultRoutes(api: CloudApi, routeTableId: string): Promise<NextHop[]> {
  const routes = await listRoutes(api, routeTableId);
  return routes.filter(({ destination }) => destination === "0.0.0.0/0").map(({ nextHop }) => nextHop);
}

/** The IPv4 routes of a route table. A route with several next hops is listed once for each. */
export function listRoutes(api: CloudApi, routeTableId: string): Promise<Route[]> {
  return listByToken(async (NextToken) => {
    const page = await api.call<{ RouteEntrys?: { RouteEntry?: RouteResponse[] }; NextToken?: string }>(
      "vpc:DescribeRouteEntryList",
      { RegionId: api.region, RouteTableId: routeTableId, IpVersion: "ipv4", MaxResult: 100, NextToken },
    );

    const items = page.RouteEntrys?.RouteEntry?.flatMap(({ DestinationCidrBlock: destination, NextHops }) =>
      (NextHops?.NextHop ?? []).map(({ NextHopType: type = "", NextHopId: id = "" }) => ({
        destination,
        nextHop: { type, id },
      })),
    );
    return { items, next: page.NextToken };
  });
}
