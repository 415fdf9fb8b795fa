import { defaultRefundQuota, hoursPerMonth } from "../../../../lib/alicloud/billing";
import { describeInstanceTypes } from "../../../../lib/alicloud/ecs-queries";
import { formatDocsPath } from "../../../../lib/util/hints";
import { fail, Finding, ok, unknown, warn } from "../../../report/finding";
import { CloudCheck, requireSettings } from "../context";
import { attemptEach, createBlockedError } from "../findings";
import { defineServersCheck, findInstance, Server, ServersContext } from "./servers";

const dayMs = 86_400_000;

export const billingCheck: CloudCheck = defineServersCheck("billing", (context) =>
  attemptEach(context.servers, (server) => checkServer(context, server)),
);

async function checkServer(context: ServersContext, server: Server): Promise<Finding | Finding[]> {
  requireSettings(context, "servers.subscription");
  const { subscription } = context.shared;
  const { name } = server;
  const manual = formatDocsPath("operations/sizing.md#subscriptions");

  const instance = await findInstance(context, server);
  if (!instance) {
    return subscription ? checkRefund(context, server, subscription.months) : ok("new instances are pay-as-you-go");
  }

  const { paidUntil } = instance;
  if (paidUntil === undefined) {
    if (!subscription) return ok("the instances are pay-as-you-go");

    requireSettings(context, server.sources.instanceType);
    if (instance.instanceType !== server.instanceType) {
      return fail(
        `${name} cannot get a subscription and the type ${server.instanceType} in one update`,
        "Deploy the new type without consul:servers.subscription, then add it.",
      );
    }

    const fix = `Run \`pulumi up --refresh\` to buy its subscription, or remove the setting. See ${manual}.`;
    return [
      warn(`${name} is pay-as-you-go, but consul:servers.subscription is set`, fix),
      await checkRefund(context, server, subscription.months),
    ];
  }
  if (!subscription) {
    const fix = `Set it and run \`pulumi up --refresh\`. Until then, the instance cannot be deleted. See ${manual}.`;
    return warn(`${name} has a subscription until ${paidUntil}, but consul:servers.subscription is not set`, fix);
  }

  const daysLeft = (Date.parse(paidUntil) - Date.now()) / dayMs;
  if (Number.isNaN(daysLeft)) {
    return unknown(`the API does not report when ${name} expires`, "Check in the ECS console.");
  }
  if (daysLeft > (subscription.autoRenew ? 2 : 14)) return ok(`${name} is paid until ${paidUntil}`);
  return warn(
    `${name} is paid only until ${paidUntil}, and ECS stops an expired instance`,
    "Check the account's balance, and renew the instance in the ECS console.",
  );
}

async function checkRefund(context: ServersContext, server: Server, months: number): Promise<Finding> {
  const { instanceType, sources } = server;
  requireSettings(context, sources.instanceType);
  const type = (await describeInstanceTypes(context.api, [instanceType])).find(({ id }) => id === instanceType);
  if (type === undefined) throw createBlockedError("instance-type", `${instanceType} does not exist`);

  const vcpuHours = type.vcpus * months * hoursPerMonth;
  const need = `deleting or moving a prepaid ${instanceType} needs up to ${vcpuHours} vCPU-hours of monthly refund quota`;
  if (vcpuHours <= defaultRefundQuota) return ok(`${need}, which some accounts lack`);

  return warn(
    `${need}, but accounts start with ${defaultRefundQuota} or none`,
    "Lower consul:servers.subscription.months, unless the servers will stay for the whole term.",
  );
}
