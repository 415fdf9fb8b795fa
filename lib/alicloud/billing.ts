import { randomUUID } from "crypto";
import { formatDocsPath } from "../util/hints";
import type { CloudApi } from "./api";

export type ChargeType = "PrePaid" | "PostPaid";

export interface Subscription {
  readonly months: number;
  readonly autoRenew: boolean;
}

/** How ECS renews an instance's subscription. */
export interface Renewal {
  /** AutoRenewal, Normal or NotRenewal. */
  readonly status: string;
  readonly duration: number;
  /** Week, Month or Year. */
  readonly unit: string;
}

export function getChargeType(subscription: Subscription | undefined): ChargeType {
  return subscription ? "PrePaid" : "PostPaid";
}

export const hoursPerMonth = 730;

/** The documented monthly quota, in vCPU-hours. An account may have more, or none, and no API reports it. */
export const defaultRefundQuota = 5000;

export function describeRefundLimit(): string {
  return (
    "Deleting or moving it before the term ends needs a monthly refund quota, which the account may lack " +
    `(${formatDocsPath("operations/sizing.md#subscriptions")})`
  );
}

/** Converts instances to pay-as-you-go while they run. The change may show only after this returns. */
export async function endSubscriptions(api: CloudApi, instanceIds: readonly string[]): Promise<void> {
  await api.call("ecs:ModifyInstanceChargeType", {
    RegionId: api.region,
    InstanceIds: JSON.stringify(instanceIds),
    InstanceChargeType: "PostPaid",
    ClientToken: randomUUID(),
  });
}
