// The steps of `peer connect`.

import { setTimeout as sleep } from "timers/promises";
import { parseResponse, Request } from "../../../lib/consul/client";
import { ports } from "../../../lib/consul/config";
import { managedLabel } from "../../../lib/consul/peering/model";
import { retryTransient } from "../../../lib/contents/retry";
import { formatDocsPath } from "../../../lib/hints";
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
  const deadline = Date.now() + establishSeconds * 1000;

  for (;;) {
    // A token can be used only once, and a failed attempt may have used it.
    const token = await retryTransient(() => post(acceptor, "token", {}), signal);
    const { PeeringToken } = token as { PeeringToken: string };

    try {
      await post(dialer, "establish", { PeeringToken });
      return;
    } catch (cause) {
      if (cause instanceof NonRetryableError) throw cause;
      if (Date.now() < deadline) {
        showProgress(`${dialer.stack.name} has not reached ${acceptor.stack.name} yet`, true);
        await sleep(2 * pollIntervalMs, undefined, { signal });
        continue;
      }

      throw new Error(
        `${dialer.stack.name} cannot establish the peering: ${(cause as Error).message}\n` +
          `Check that its servers have a route to port ${ports.grpc} of the servers of ${acceptor.stack.name}, ` +
          `and that \`cidrs\` in that stack's consul:peers contains their addresses ${runbookHint}`,
        { cause },
      );
    }
  }
}

export async function waitUntilActive({ acceptor, dialer }: Sides, signal: AbortSignal): Promise<void> {
  await Promise.all([waitForState(acceptor, "ACTIVE", signal), waitForState(dialer, "ACTIVE", signal)]);
}

/** @param wanted undefined waits until the peering is gone */
async function waitForState(side: Side, wanted: string | undefined, signal: AbortSignal): Promise<void> {
  const deadline = Date.now() + stateChangeSeconds * 1000;

  for (;;) {
    const state = (await abandonOnAbort(signal, () => readPeering(side)))?.State;
    if (state === wanted) return;

    const summary = `${side.stack.name}: the peering with ${side.peer.name} is ${state ?? "missing"}`;
    if (Date.now() >= deadline) throw new Error(`${summary} after ${stateChangeSeconds} s ${runbookHint}`);
    showProgress(summary, true);
    await sleep(pollIntervalMs, undefined, { signal });
  }
}

function post(side: Side, endpoint: "token" | "establish", fields: object): Promise<unknown> {
  const body = { PeerName: side.peer.name, Meta: { [managedLabel.key]: managedLabel.value }, ...fields };
  return sendOne(side, { method: "POST", path: `peering/${endpoint}`, body: JSON.stringify(body) });
}

async function sendOne({ send }: Side, request: Request): Promise<unknown> {
  return (await send([request])).map(parseResponse)[0];
}
