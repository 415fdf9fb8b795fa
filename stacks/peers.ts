import * as pulumi from "@pulumi/pulumi";
import { withRejectionHandlers } from "../components/error-reporting";
import { Peers } from "../components/peers";
import { trackRevision } from "../components/revision";
import type { Send } from "../lib/consul/client";
import { mayHaveSyncedPeers, syncPeers } from "../lib/consul/peering/sync";
import { digestOf } from "../lib/contents/model";
import type { Host } from "../lib/transport/transport";
import { connectToConsul } from "./contents";
import { Servers } from "./server-types";
import { Stack } from "./stack";

export interface PeersDependencies {
  /** The leader of the stack's own servers, if it has any. Resolves when they are updated. */
  readonly leader: pulumi.Output<Host | undefined>;
  /** A contents folder may be giving up the exported-services entry in this update. */
  readonly contentsSynced: pulumi.Output<unknown> | undefined;
}

/**
 * Syncs consul:peers on every update, because a restore may have changed Consul. A stack without the setting has no
 * resource for it, but is synced too: the setting may have just been removed.
 */
export function createPeers(
  { settings, scope }: Stack,
  servers: Servers,
  { leader, contentsSynced }: PeersDependencies,
): pulumi.Output<void> {
  const name = `${scope.name}-peers`;
  const { peers } = settings;
  const component = peers && new Peers(name, peers, scope.opts);

  const { transport } = servers;
  const connect = connectToConsul(settings, servers);
  if (connect === undefined || transport === undefined) return pulumi.output(undefined);

  const isIncluded = component ? trackRevision(`${name}-revision`, digestOf(peers), component) : true;
  if (pulumi.runtime.isDryRun()) return pulumi.output(undefined);

  const synced = pulumi.all([isIncluded, leader, contentsSynced]).apply(async ([isIncluded, leader]) => {
    if (!isIncluded || !leader) return;
    if (peers === undefined && !(await mayHaveSyncedPeers(transport, leader))) return;

    const client = await connect();
    const send: Send = async (requests) => {
      if (requests.some(({ method }) => method !== "GET")) await servers.lock?.takeForSync();
      return client.send(requests);
    };
    const changes = await syncPeers(send, peers).catch((error: unknown) => {
      throw new pulumi.RunError(`${name}: ${(error as Error).message}`);
    });
    for (const change of changes) await pulumi.log.info(`${name}: ${change}`);
  });
  return withRejectionHandlers({ synced: pulumi.unsecret(synced) }).synced;
}
