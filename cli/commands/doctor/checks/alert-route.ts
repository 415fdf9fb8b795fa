import { isIPv4 } from "net";
import { findVpc } from "../../../../lib/alicloud/vpc-queries";
import { formatCommand } from "../../../../lib/util/hints";
import { cidrContains, isPrivateCidr } from "../../../../lib/util/ip";
import { Finding, ok, warn } from "../../../report/finding";
import { CloudCheck, requireSettings } from "../context";
import { attemptEach } from "../findings";
import { findInternetRoute } from "./internet-route";
import { defineServersCheck, ServersContext } from "./servers";

type UrlSetting = "webhookUrl" | "heartbeatUrl" | "proxyUrl";

export const alertRouteCheck: CloudCheck = defineServersCheck(
  "alert-route",
  (context) => attemptEach(listDestinations(context), (key) => checkRoute(context, key)),
  (_servers, settings) => settings.alerts !== undefined,
);

/** The URLs that the servers connect to themselves. */
function listDestinations({ settings }: ServersContext): UrlSetting[] {
  return settings.alerts?.proxyUrl === undefined ? ["webhookUrl", "heartbeatUrl"] : ["proxyUrl"];
}

/** Names only the setting, because its URL is secret. A URL that cannot be decrypted counts as a public one. */
async function checkRoute(context: ServersContext, key: UrlSetting): Promise<Finding | Finding[]> {
  const url = context.settings.alerts?.[key];
  if (url === undefined) return [];

  const setting = `consul:alerts.${key}`;
  const test = `test it with \`${formatCommand("verify")}\` after \`pulumi up\`.`;
  const { hostname } = new URL(url);

  if (isIPv4(hostname) && isPrivateCidr(hostname)) {
    requireSettings(context, "servers.vpcId");
    const vpc = await findVpc(context.api, context.shared.vpcId);
    if (vpc?.cidrs.some((cidr) => cidrContains(cidr, hostname))) return ok(`${setting} is inside the VPC`);
    return warn(`${setting} is a private address outside the VPC`, `Check the servers' route to it, and ${test}`);
  }

  // A proxy is normally in the user's own network, and its name may resolve only there.
  if (key === "proxyUrl" && !isIPv4(hostname)) {
    return warn(`the route to ${setting} was not checked`, `Check that the servers can reach the proxy, and ${test}`);
  }

  return attemptEach(context.servers, async (server) => {
    const route = await findInternetRoute(context, server);
    if (route.kind === "nat") return ok("a NAT gateway leads to the internet");
    if (route.kind === "unknown") return warn(route.reason, `Check that alerts can leave that way, and ${test}`);

    const fix = `${route.fix}, or set consul:alerts.proxyUrl. If the receiver is in your own network, ${test}`;
    return warn(`${server.name} cannot send alerts to the internet: ${route.reason}`, fix);
  });
}
