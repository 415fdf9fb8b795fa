// See "Subscriptions" in docs/contributing/assumptions/cloud.md.

import { InstanceArgs } from "@pulumi/alicloud/ecs/instance";
import * as pulumi from "@pulumi/pulumi";
import { describeRefundLimit, Subscription } from "../../lib/alicloud/billing";
import { createHook } from "../lifecycle";

interface Billing {
  readonly inputs: InstanceArgs;
  readonly ignoreChanges: readonly string[];
}

const maxRenewalMonths = 12;

/** The inputs and options of an instance that decide how it is paid for. */
export function describeBilling(subscription: Subscription | undefined): Billing {
  // Without instanceChargeType, a new instance is pay-as-you-go, and one that was converted in the console stays
  // converted. The provider's defaults would turn its renewal off.
  if (!subscription) return { inputs: {}, ignoreChanges: ["renewalStatus", "autoRenewPeriod", "periodUnit"] };

  const { months, autoRenew } = subscription;
  const inputs: InstanceArgs = {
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
  return { inputs, ignoreChanges: [] };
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
