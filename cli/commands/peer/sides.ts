// Finds the two sides of a peering: which entry of consul:peers means the other cluster, and which cluster dials.

import type { Send } from "../../../lib/consul/api/client";
import { formatDocsPath } from "../../../lib/util/hints";
import type { PlainSettings } from "../../../settings";
import { cidrContains } from "../../../lib/util/ip";
import { Deployment, DeploymentOptions, openDeployment, openServersDeployment } from "../../deployment/deployment";
import { formatDeployHint } from "../../deployment/hints";
import { Stack } from "../../deployment/stack";

type PeerEntry = NonNullable<PlainSettings["peers"]>[number];

export interface Side {
  /** The stack that manages this side's servers. */
  readonly deployment: Deployment;
  /** This side's entry for the other cluster. */
  readonly peer: PeerEntry;
  readonly send: Send;
}

export interface Sides {
  readonly acceptor: Side;
  readonly dialer: Side;
}

interface Selection extends DeploymentOptions {
  readonly stackRef: string;
}

export async function readSides(first: Selection, second: Selection): Promise<Sides> {
  const one = await openServersDeployment(await openDeployment(first.stackRef, first));
  const other = await openServersDeployment(await openDeployment(second.stackRef, second));
  if (one.outputs.managementToken === other.outputs.managementToken) {
    throw new Error(
      `${first.stackRef} and ${second.stackRef} are the same Consul cluster. Name the stacks of two clusters`,
    );
  }

  return assignRoles(createSide(one, other), createSide(other, one));
}

function createSide(deployment: Deployment, other: Deployment): Side {
  return { deployment, peer: findPeerEntry(deployment, other), send: createSend(deployment) };
}

/** The stack name comes first, because a standby may have the same datacenter name as the cluster that it replaces. */
export function findPeerEntry(deployment: Stack, other: Stack): PeerEntry {
  const { peers = [] } = deployment.settings;
  const names = [...new Set([other.name, other.settings.datacenter])];

  const [entry] = names.flatMap((wanted) => peers.filter(({ name }) => name === wanted));
  if (entry) return entry;
  throw new Error(
    `${deployment.name} does not declare ${other.name} as a peer. Add an entry named ${names.join(" or ")} to its ` +
      `consul:peers and ${formatDeployHint(deployment)} (see ${formatDocsPath("operations/peering.md")})`,
  );
}

export function assignRoles(first: Side, second: Side): Sides {
  if (first.peer.cidrs.length > 0) return { acceptor: first, dialer: second };
  if (second.peer.cidrs.length > 0) return { acceptor: second, dialer: first };

  throw new Error(
    `neither ${first.deployment.name} nor ${second.deployment.name} accepts connections from the other. In one of them, set ` +
      "`cidrs` in consul:peers to the networks of the other's servers. Servers in Kubernetes can only dial",
  );
}

/** The dialing servers that the acceptor's `cidrs` omit. Any server may become the leader, which is the one to dial. */
export function listBlockedServers({ acceptor, dialer }: Sides): string[] {
  const addresses = dialer.deployment.servers.nodes.map(({ address }) => address);

  return addresses.filter((address) => !acceptor.peer.cidrs.some((cidr) => cidrContains(cidr, address)));
}

/** The client encrypts requests and responses, which keeps the peering token out of Cloud Assistant's history. */
function createSend({ name, consul }: Deployment): Send {
  return (requests) =>
    consul.send(requests).catch((error: unknown) => {
      // Keeps the class of the error, which decides whether it is retried.
      (error as Error).message = `${name}: ${(error as Error).message}`;
      throw error;
    });
}
