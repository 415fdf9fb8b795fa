// What deleting and recreating an instance means for its subscription.

import { createCloudApi } from "../../../lib/alicloud/api";
import { endSubscriptions, Subscription } from "../../../lib/alicloud/billing";
import { formatDocsPath } from "../../../lib/util/hints";
import type { Host } from "../../../lib/transport/transport";
import type { Deployment } from "../../deployment/deployment";
import { showProgress } from "../../framework/output";
import type { Step } from "../../operation/steps";
import { createGate } from "./guards";
import { isAlive, readMembership } from "./membership";

/** Without the setting, the provider would reject the deletion, but only after the server has left the cluster. */
export async function assertDeletable(deployment: Deployment, servers: readonly string[]): Promise<void> {
  if (getSubscription(deployment)) return;

  const [converted] = await listSubscriptions(deployment, servers);
  if (!converted) return;

  throw new Error(
    `cannot delete ${converted.name} (${converted.id}): it is a subscription instance, but ` +
      "consul:servers.subscription is not set. Set it, or convert the instance to pay-as-you-go in the console. Then " +
      `run \`pulumi up --refresh\` (${formatDocsPath("operations/sizing.md#subscriptions")})`,
  );
}

/**
 * Converts subscription instances to pay-as-you-go, which ECS requires for a deletion. The provider would try that only
 * after the servers have left the cluster, and no API tells in advance whether the account has the refund quota.
 */
export function createRefundSteps(deployment: Deployment, errorTitle: string, servers: readonly string[]): Step[] {
  if (!getSubscription(deployment)) return [];

  const step: Step = {
    title: `Convert ${servers.join(" and ")} to pay-as-you-go`,
    actions: [`end the subscription of ${servers.join(" and ")}, which uses the account's monthly refund quota`],
    run: (signal) => convertInstances(deployment, errorTitle, servers, signal),
  };
  return [step];
}

async function convertInstances(
  deployment: Deployment,
  errorTitle: string,
  servers: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const hosts = await listSubscriptions(deployment, servers);
  if (hosts.length === 0) return;

  try {
    await endSubscriptions(
      createCloudApi(deployment.cloud, { signal }),
      hosts.map(({ id }) => id),
    );
  } catch (cause) {
    signal.throwIfAborted();
    const problem =
      `cannot end the subscription: ${(cause as Error).message}. If the account lacks the refund quota, unsubscribe ` +
      `in the console, or try again in a later month (${formatDocsPath("operations/sizing.md#subscriptions")})`;

    // The cluster loses nothing with a server that has failed, and needs its replacement.
    const membership = await readMembership(deployment);
    if (hosts.some(({ name }) => isAlive(membership, name))) throw new Error(`${errorTitle}: ${problem}`, { cause });
    showProgress(`  ${problem}. Continuing, because the server has failed`);
    return;
  }

  await createGate(deployment, signal).waitUntilUnblocked(errorTitle, undefined, async () => {
    const pending = await listSubscriptions(deployment, servers);
    return { reasons: pending.map(({ name }) => `${name} is not pay-as-you-go yet`) };
  });
}

/** Without a refresh, the provider would convert the instances a second time. */
export function needsRefresh(deployment: Deployment): boolean {
  return getSubscription(deployment) !== undefined;
}

async function listSubscriptions(deployment: Deployment, servers: readonly string[]): Promise<Host[]> {
  const hosts = await deployment.servers.list();
  return hosts.filter(({ name, isSubscription }) => isSubscription === true && servers.includes(name));
}

export function describePurchase(deployment: Deployment): string[] {
  const subscription = getSubscription(deployment);
  return subscription ? [`pay for a new ${subscription.months}-month subscription, which ECS may not refund`] : [];
}

function getSubscription({ settings: { servers } }: Deployment): Subscription | undefined {
  return servers?.platform === "ecs" ? servers.subscription : undefined;
}
