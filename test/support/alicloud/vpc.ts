import { VSwitch } from "../../../lib/alicloud/vpc-queries";
import { cidrContains, getAddressRange } from "../../../lib/util/ip";
import { Account } from "./account";
import { ErrorResponse, getNumberedPage, getTokenPage, Handlers, matches } from "./handler";

export const vpcHandlers: Handlers<"vpc"> = {
  "vpc:DescribeVpcs": (account, params) => {
    const vpcs = account.vpcs.filter(({ id }) => matches(params.VpcId, id));
    const { items, paging } = getNumberedPage(account, params, vpcs);
    const Vpc = items.map(({ id, cidrs: [CidrBlock, ...SecondaryCidrBlock] }) => ({
      VpcId: id,
      CidrBlock,
      SecondaryCidrBlocks: { SecondaryCidrBlock },
    }));
    return { Vpcs: { Vpc }, ...paging };
  },

  "vpc:DescribeVSwitches": (account, params) => {
    const vswitches = account.vswitches.filter(({ vpcId }) => matches(params.VpcId, vpcId));
    const { items, paging } = getNumberedPage(account, params, vswitches);
    return { VSwitches: { VSwitch: items.map(renderVSwitch) }, ...paging };
  },

  "vpc:DescribeVSwitchAttributes": (account, params) => {
    const vswitch = account.vswitches.find(({ id }) => id === params.VSwitchId);
    return vswitch ? renderVSwitch(vswitch) : { VSwitchId: "", VpcId: "", CidrBlock: "", Status: "" };
  },

  "vpc:CheckCanAllocateVpcPrivateIpAddress": (account, { VSwitchId, PrivateIpAddress = "" }) => {
    const vswitch = account.vswitches.find(({ id }) => id === VSwitchId);
    if (!vswitch) throw new ErrorResponse(400, "InvalidVSwitchId.NotFound");
    if (!cidrContains(vswitch.cidr, PrivateIpAddress)) throw new ErrorResponse(400, "IllegalParam.PrivateIpAddress");
    return { CanAllocate: canAllocate(account, vswitch, PrivateIpAddress) };
  },

  "vpc:DescribeNatGateways": (account, params) => {
    const entries = account.snatEntries.filter(({ vpcId }) => matches(params.VpcId, vpcId));
    const ids = [...new Set(entries.map(({ natGatewayId }) => natGatewayId))];
    const { items, paging } = getNumberedPage(account, params, ids);
    const NatGateway = items.map((id) => ({
      NatGatewayId: id,
      Status: "Available",
      BusinessStatus: "Normal",
      SnatTableIds: { SnatTableId: [getSnatTableId(id)] },
    }));
    return { NatGateways: { NatGateway }, ...paging };
  },

  "vpc:DescribeSnatTableEntries": (account, params) => {
    const entries = account.snatEntries.filter((entry) => getSnatTableId(entry.natGatewayId) === params.SnatTableId);
    const { items, paging } = getNumberedPage(account, params, entries);
    const SnatTableEntry = items.map(({ vswitchId = "", cidr = "" }) => ({
      Status: "Available",
      SourceVSwitchId: vswitchId,
      SourceCIDR: cidr,
    }));
    return { SnatTableEntries: { SnatTableEntry }, ...paging };
  },

  "vpc:DescribeRouteEntryList": (account, params) => {
    const hop = account.defaultRoutes[params.RouteTableId ?? ""];
    const routes = [...account.otherRoutes, ...(hop ? [{ destination: "0.0.0.0/0", nextHop: hop }] : [])];
    const { items, NextToken } = getTokenPage(account, params, routes);
    const RouteEntry = items.map(({ destination, nextHop: { type, id } }) => ({
      DestinationCidrBlock: destination,
      NextHops: { NextHop: [{ NextHopType: type, NextHopId: id }] },
    }));
    return { RouteEntrys: { RouteEntry }, NextToken };
  },
};

/** The first address and the last three addresses of a vSwitch are reserved. */
export function canAllocate(account: Account, vswitch: VSwitch, address: string): boolean {
  const [first, last] = getAddressRange(vswitch.cidr);
  const [numeric] = getAddressRange(address);
  const used = [...account.usedAddresses, ...account.instances.flatMap(({ addresses }) => addresses)];
  return numeric > first && numeric <= last - 3 && !used.includes(address);
}

function getSnatTableId(natGatewayId: string): string {
  return natGatewayId.replace("ngw-", "stb-");
}

function renderVSwitch(vswitch: VSwitch): object {
  return {
    VSwitchId: vswitch.id,
    VSwitchName: vswitch.name,
    VpcId: vswitch.vpcId,
    ZoneId: vswitch.zone,
    CidrBlock: vswitch.cidr,
    Status: vswitch.status,
    AvailableIpAddressCount: vswitch.freeAddressCount,
    RouteTable: { RouteTableId: vswitch.routeTableId },
  };
}
