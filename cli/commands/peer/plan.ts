import { ports } from "../../../lib/consul/config/node-config";
import { isManaged, Peering } from "../../../lib/peering/model";
import { readSyncedPeers } from "../../../lib/peering/sync";
import { retryTransient } from "../../../lib/consul/api/retry";
import { formatDeployHint } from "../../deployment/hints";
import type { Plan, Step } from "../../operation/steps";
import { deletePeerings, exchangeToken, waitUntilActive } from "./connect";
import { findStaleServices, readPeering } from "./inspect";
import { listBlockedServers, Side, Sides } from "./sides";

/** One cluster's end of the peering. */
interface End extends Side {
  readonly peering: Peering | undefined;
}

/**
 * Plans from the live state of both clusters, so a second run continues where the first was interrupted.
 * @throws if a cluster is unreachable or has not deployed its entry, or if the plan needs `force`
 */
export async function planConnection(sides: Sides, force: boolean, signal: AbortSignal): Promise<Plan> {
  const { acceptor, dialer } = sides;
  const ends = await Promise.all([readEnd(acceptor), readEnd(dialer)]);
  const stacks = `${acceptor.deployment.name} and ${dialer.deployment.name}`;
  const stale = isConnected(...ends) && !force ? await findStaleServices(sides, signal) : [];

  if (!force) {
    assertReplaceable(...ends);
    if (isConnected(...ends) && stale.length === 0) {
      return {
        title: `The peering of ${stacks} is active, and both have the same instances`,
        steps: [],
        conclusion: "Nothing was changed. To replace the peering, as after a snapshot restore, add --force.",
      };
    }
  }

  const isRepair = ends.some(({ peering }) => peering !== undefined);
  return {
    title: `${isRepair ? "Reconnect" : "Connect"} ${stacks}`,
    steps: [...(isRepair ? [planDeletion(sides, ends, stale)] : []), ...planCreation(sides)],
    conclusion: `The peering of ${stacks} is active.`,
  };
}

async function readEnd(side: Side): Promise<End> {
  const { deployment, peer, send } = side;
  if (deployment.settings.migration) {
    throw new Error(`${deployment.name} is being migrated. Finish that first: consul:peers takes effect afterwards`);
  }

  const synced = await retryTransient(() => readSyncedPeers(send));
  if (!synced?.some(({ name }) => name === peer.name)) {
    throw new Error(
      `${deployment.name} has not deployed its entry for ${peer.name} in consul:peers: ${formatDeployHint(deployment)} first`,
    );
  }

  return { ...side, peering: await readPeering(side) };
}

/** Whether two peerings are ends of the same one, whichever dials. */
function isPair({ peering: first }: End, { peering: second }: End): boolean {
  if (!first || !second) return false;
  return first.PeerID === second.ID || second.PeerID === first.ID;
}

function isConnected(first: End, second: End): boolean {
  return isPair(first, second) && [first, second].every(({ peering }) => peering?.State === "ACTIVE");
}

function assertReplaceable(first: End, second: End): void {
  for (const { deployment, peering } of [first, second]) {
    // Consul drops the labels of a peering that it is deleting.
    if (!peering || peering.State === "DELETING") continue;

    const subject = `the peering ${peering.Name} of ${deployment.name}`;
    if (!isManaged(peering)) {
      throw new Error(`${subject} was not created by this command. To replace it, add --force`);
    }
    if (peering.State === "ACTIVE" && !isPair(first, second)) {
      throw new Error(`${subject} is connected to another cluster. To replace it, add --force`);
    }
  }
}

function planDeletion(sides: Sides, ends: readonly End[], stale: readonly string[]): Step {
  return {
    title: "Delete the current peering",
    actions: [
      ...ends.flatMap(({ deployment, peering }) =>
        peering ? `${deployment.name}: ${peering.Name} is ${peering.State}` : [],
      ),
      ...(stale.length > 0 ? [`outdated: ${stale.join(", ")}`] : []),
      "imported instances are unavailable until the new peering is active",
    ],
    run: (signal) => deletePeerings(sides, signal),
  };
}

function planCreation(sides: Sides): Step[] {
  const { acceptor, dialer } = sides;
  const blocked = listBlockedServers(sides);
  const formatExports = ({ deployment, peer }: Side): string =>
    `${deployment.name} exports ${peer.exportedServices.join(", ") || "nothing"}`;

  return [
    {
      title: "Exchange a peering token",
      actions: [
        `${dialer.deployment.name} dials port ${ports.grpc} of ${acceptor.deployment.name}`,
        ...(blocked.length > 0
          ? [`warning: \`cidrs\` in ${acceptor.deployment.name} omits ${blocked.join(", ")}`]
          : []),
      ],
      run: (signal) => exchangeToken(sides, signal),
    },
    {
      title: "Wait until both sides are active",
      actions: [formatExports(acceptor), formatExports(dialer)],
      run: (signal) => waitUntilActive(sides, signal),
    },
  ];
}
