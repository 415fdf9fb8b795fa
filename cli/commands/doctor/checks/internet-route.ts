import { listDefaultRoutes, listSnatEntries } from "../../../../lib/alicloud/vpc-queries";
import { cidrContains } from "../../../../lib/util/ip";
import { requireSettings } from "../context";
import { createBlockedError } from "../findings";
import { getVSwitch, Server, ServersContext } from "./servers";

type InternetRoute =
  | { readonly kind: "nat" }
  | { readonly kind: "unknown"; readonly reason: string }
  | { readonly kind: "missing"; readonly reason: string; readonly fix: string };

/** The servers have no public address, so they reach the internet only through a NAT gateway or another hop. */
export async function findInternetRoute(context: ServersContext, server: Server): Promise<InternetRoute> {
  const { api } = context;
  requireSettings(context, `${server.path}.address`);
  const vswitch = await getVSwitch(context, server);
  if (!cidrContains(vswitch.cidr, server.address)) throw createBlockedError("address");

  const hops = await listDefaultRoutes(api, vswitch.routeTableId);
  const gatewayIds = (await listSnatEntries(api, vswitch.vpcId))
    .filter(({ vswitchId, cidr }) => vswitchId === vswitch.id || (cidr && cidrContains(cidr, server.address)))
    .map(({ natGatewayId }) => natGatewayId);
  if (hops.some(({ id }) => gatewayIds.includes(id))) return { kind: "nat" };

  const otherHop = hops.find(({ type }) => !/^(NatGateway|Ipv4Gateway)$/i.test(type));
  if (otherHop) {
    const reason = `${vswitch.id} sends internet traffic to ${otherHop.id}, which doctor cannot follow`;
    return { kind: "unknown", reason };
  }

  const [gatewayId] = gatewayIds;
  const [missing, fix] =
    gatewayId === undefined
      ? ["SNAT entry", `Add an SNAT entry for ${vswitch.id} to an Internet NAT gateway`]
      : ["default route to its NAT gateway", `Add a route from 0.0.0.0/0 to ${gatewayId} to ${vswitch.routeTableId}`];
  return { kind: "missing", reason: `${vswitch.id} has no ${missing}`, fix };
}
