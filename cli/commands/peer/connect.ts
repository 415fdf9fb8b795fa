// The steps of `peer connect`.

import { parseResponse, Request } from "../../../lib/consul/api/client";
import { ports } from "../../../lib/consul/config/node-config";
import { managedLabel } from "../../../lib/peering/model";
import { retryTransient } from "../../../lib/consul/api/retry";
import { formatDocsPath } from "../../../lib/util/hints";
import { Pending, poll } from "../../../lib/util/poll";
import { NonRetryableError } from "../../../lib/transport/transport";
import { showProgress } from "../../framework/output";
import { abandonOnAbort } from "../../framework/signals";
import { readPeering } from "./inspect";
import type { Side, Sides } from "./sides";

const runbookHint = `(see ${formatDocsPath("runbooks/peering-unhealthy.md")})`;
const pollIntervalMs = 500;

/** A server that has just started needs a few seconds to get the certificate that it presents to peers. */
const establishSeconds = 30;
/** Longer than the 64 s for which a dialer backs off. */
const stateChangeSeconds = 120;

/** Deletes both ends. Consul keeps the stream and the direction of a peering that is only established again. */
export async function deletePeerings({ acceptor, dialer }: Sides, signal: AbortSignal): Promise<void> {
  for (const side of [acceptor, dialer]) {
    await retryTransient(() => sendOne(side, { method: "DELETE", path: `peering/${side.peer.name}` }), signal);
  }

  // Consul removes the imported instances first, in the background.
  await Promise.all([waitForState(acceptor, undefined, signal), waitForState(dialer, undefined, signal)]);
}

export async function exchangeToken({ acceptor, dialer }: Sides, signal: AbortSignal): Promise<void> {
  const establish = async (): Promise<Pending | undefined> => {
    // A token can be used only once, and a failed attempt may have used it.
    const token = await retryTransient(() => post(acceptor, "token", {}), signal);
    const { PeeringToken } = token as { PeeringToken: string };

    try {
      await post(dialer, "establish", { PeeringToken });
      return undefined;
    } catch (cause) {
      if (cause instanceof NonRetryableError) throw cause;
      return new Pending((cause as Error).message, cause);
    }
  };

  await poll(establish, {
    timeoutMs: establishSeconds * 1000,
    intervalMs: 2 * pollIntervalMs,
    signal,
    onWait: () => showProgress(`${dialer.deployment.name} has not reached ${acceptor.deployment.name} yet`, true),
    onTimeout: ({ reason, cause }) => {
      throw new Error(
        `${dialer.deployment.name} cannot establish the peering: ${reason}\n` +
          `Check that its servers have a route to port ${ports.grpc} of the servers of ${acceptor.deployment.name}, ` +
          `and that \`cidrs\` in that stack's consul:peers contains their addresses ${runbookHint}`,
        { cause },
      );
    },
  });
}

export async function waitUntilActive({ acceptor, dialer }: Sides, signal: AbortSignal): Promise<void> {
  await Promise.all([waitForState(acceptor, "ACTIVE", signal), waitForState(dialer, "ACTIVE", signal)]);
}

/** @param wanted undefined waits until the peering is gone */
async function waitForState(side: Side, wanted: string | undefined, signal: AbortSignal): Promise<void> {
  const check = async (): Promise<Pending | undefined> => {
    const state = (await abandonOnAbort(signal, () => readPeering(side)))?.State;
    if (state === wanted) return undefined;

    return new Pending(`${side.deployment.name}: the peering with ${side.peer.name} is ${state ?? "missing"}`);
  };

  await poll(check, {
    timeoutMs: stateChangeSeconds * 1000,
    intervalMs: pollIntervalMs,
    signal,
    onWait: (reason) => showProgress(reason, true),
    onTimeout: ({ reason }) => {
      throw new Error(`${reason} after ${stateChangeSeconds} s ${runbookHint}`);
    },
  });
}

function post(side: Side, endpoint: "token" | "establish", fields: object): Promise<unknown> {
  const body = { PeerName: side.peer.name, Meta: { [managedLabel.key]: managedLabel.value }, ...fields };
  return sendOne(side, { method: "POST", path: `peering/${endpoint}`, body: JSON.stringify(body) });
}

async function sendOne({ send }: Side, request: Request): Promise<unknown> {
  return (await send([request])).map(parseResponse)[0];
}
