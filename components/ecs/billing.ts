// See "Subscriptions" in docs/contributing/assumptions/cloud.md.

import { InstanceArgs } from "@pulumi/alicloud/ecs/instance";
import * as pulumi from "@pulumi/pulumi";
import { describeRefundLimit, Subscription } from "../../lib/alicloud/billing";
import { createHook } from "../lifecycle";

const maxRenewalMonths = 12;

/** The inputs of an instance that buy a subscription. */
export function describeSubscription(subscription: Subscription): InstanceArgs {
  const { months, autoRenew } = subscription;
  return {
    instanceChargeType: "PrePaid",
    period: months,
    periodUnit: "Month",
    renewalStatus: autoRenew ? "AutoRenewal" : "Normal",
    autoRenewPeriod: autoRenew ? Math.min(months, maxRenewalMonths) : undefined,
    // The data disk must outlive the instance, so it must not expire with it.
    includeDataDisks: false,
    // ECS deletes only pay-as-you-go instances. This lets the provider convert the instance first.
    forceDelete: true,
  };
}

/** The beforeCreate hooks of an instance. They warn about a purchase, in the preview too. */
export function createPurchaseHooks(
  name: string,
  server: string,
  subscription: Subscription | undefined,
): pulumi.ResourceHook[] {
  if (!subscription) return [];

  const warning = `${server}: buying a ${subscription.months}-month subscription, paid in advance. ${describeRefundLimit()}`;
  return [createHook(`${name}-${server}-purchase`, { check: () => void pulumi.log.warn(warning) })];
}
