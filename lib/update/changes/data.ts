// The syncs of contents and peers. Each one's `name` starts its messages.

import type { ConsulClient, Send } from "../../consul/api/client";
import type { Peer } from "../../peering/model";
import { syncPeers } from "../../peering/sync";
import { attachFolder, releaseOwner, renameOwner } from "../../contents/attach";
import type { DesiredState } from "../../contents/desired";
import { formatKept, formatResult } from "../../contents/format";
import type { DeclaredItem } from "../../consul/kinds/model";
import { formatWarnings, sync } from "../../contents/sync";
import { formatDocsPath } from "../../util/hints";
import { lockForWrite } from "../run";
import type { Update } from "../update";

interface Registration {
  readonly desired: DesiredState;
  /** The folder's ID. */
  readonly folder: string;
  /** Set if the stack has been renamed. */
  readonly oldOwner: string | undefined;
  /** What format 1 last wrote from this folder. */
  readonly legacy: readonly DeclaredItem[];
}

export async function registerContentsFolder(
  { log }: Update,
  name: string,
  { send }: ConsulClient,
  { desired, folder, oldOwner, legacy }: Registration,
): Promise<void> {
  if (oldOwner !== undefined) return renameOwner(send, oldOwner, desired.owner);

  const released = await attachFolder(send, desired, folder, legacy);
  if (released.length > 0) log.warn(`${name}: ${formatKept(released).join("\n")}`);
}

/** Only warns if it fails: the update may be revoking tokens, or removing the agents that the requests go through. */
export async function releaseContents(
  { log }: Update,
  name: string,
  { send }: ConsulClient,
  owner: string,
): Promise<void> {
  await releaseOwner(send, owner).catch((error: unknown) => {
    log.warn(
      `${name}: cannot remove this stack's records from the ledger: ${(error as Error).message.trim()}\n` +
        `If another stack declares the same items, reset the ledger (${formatDocsPath("operations/contents.md#the-ledger")})`,
    );
  });
}

/** @param tokens the ACL token of each application that has its own folder, by that folder's ID */
export async function syncContents(
  update: Update,
  name: string,
  client: ConsulClient,
  desired: DesiredState,
  tokens: Readonly<Record<string, string>>,
): Promise<void> {
  const { written, kept } = await sync(client, desired, {
    tokens,
    review: (steps) => {
      for (const warning of formatWarnings(desired, steps)) update.log.warn(`${name}: ${warning}`);
    },
    beforeWrite: () => lockForWrite(update),
    progress: (message) => update.log.progress(`${name}: ${message}`),
  });
  if (written.length + kept.length > 0) update.log.info(`${name}: ${formatResult(written, kept)}`);
}

export async function syncPeerings(
  update: Update,
  name: string,
  client: ConsulClient,
  peers: readonly Peer[] | undefined,
): Promise<void> {
  const send: Send = async (requests) => {
    if (requests.some(({ method }) => method !== "GET")) await lockForWrite(update);
    return client.send(requests);
  };

  const changes = await syncPeers(send, peers).catch((cause: unknown) => {
    throw new Error(`${name}: ${(cause as Error).message}`, { cause });
  });
  for (const change of changes) update.log.info(`${name}: ${change}`);
}
