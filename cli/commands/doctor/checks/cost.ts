import { getMonthlyPrice, Money } from "../../../../lib/alicloud/account-queries";
import { ok } from "../../../report/finding";
import { CloudCheck, Context, requireSettings } from "../context";
import type { EcsServers } from "../servers-stack";
import { defineServersCheck, getDisks, withServers } from "./servers";

export const costCheck: CloudCheck = {
  ...defineServersCheck("cost", async (context) => {
    const { amount, currency } = await estimateMonthlyCost(context);
    const { subscription } = context.shared;
    const billing = subscription ? `subscription (${subscription.months}-month)` : "pay-as-you-go";
    const what = `${context.servers.length} ${billing} instances and their disks`;
    return ok(`about ${amount.toFixed(2)} ${currency} a month for ${what}`);
  }),
  after: ["instance-type"],
};

/** For a stack with ECS servers. */
export async function estimateMonthlyCost(context: Context): Promise<Money> {
  const { api, shared, servers } = withServers(context, context.settings.servers as EcsServers);

  const prices = await Promise.all(
    servers.map(async (server) => {
      const { zone, instanceType, sources } = server;
      requireSettings(context, sources.instanceType, sources.systemDiskCategory);
      requireSettings(context, "servers.systemDisk", "servers.dataDisk", "servers.subscription");
      return getMonthlyPrice(api, { zone, instanceType, ...getDisks(shared, server) }, shared.subscription?.months);
    }),
  );

  const total = prices.reduce((sum, { amount }) => sum + amount, 0);
  return { amount: Math.round(total * 100) / 100, currency: prices[0]?.currency ?? "" };
}
