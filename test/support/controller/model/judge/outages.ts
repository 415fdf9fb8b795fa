/** When the controller last lacked something that it needs. It is read from the world, never from the controller. */
import { applicationToken } from "../consul/servers";
import type { World } from "../world";

export type Outage = "controller" | "API server" | "leader" | "watch" | `agent ${string}` | `kubelet ${string}`;

/** After an outage, a client may wait this long before it retries. */
const retryMs = 6000;
/** A write can wait this long for a probe. */
const inFlightMs = 2000;
/** A new replica changes nothing until it has read each agent, or has waited this long for one. */
const firstReadMs = 3000;

export class Outages {
  private readonly seenAt = new Map<Outage, number>();
  private readonly lateWrites = new Set<string>();
  private leaderLostAt = Infinity;

  constructor(private readonly world: World) {
    world.observers.push((change) => {
      const { now } = world.clock;
      if (change.type === "servers") this.leaderLostAt = change.state === "leader" ? Infinity : now;
      if (change.type === "servers" && change.state !== "leader") this.lateWrites.clear();

      const isLate = now > this.leaderLostAt + inFlightMs;
      if (isLate && change.type === "write" && change.token !== applicationToken) this.lateWrites.add(change.ip);
    });
  }

  /** Whether the controller has written to this agent during the latest outage of the servers. */
  hasLateWrite(ip: string): boolean {
    return this.lateWrites.has(ip);
  }

  observe(): void {
    const { clock, cluster, controller, ours } = this.world;
    const mark = (outage: Outage): unknown => this.seenAt.set(outage, clock.now);
    const replicas = controller.replicas.filter(({ isAlive, token }) => isAlive && ours.servers.tokens.has(token));

    const isNodeDown = cluster.nodes.some(({ hasPower }) => !hasPower);
    const isStarting = (createdAt: number): boolean => isNodeDown && clock.now - createdAt < firstReadMs;

    if (replicas.every(({ isStalled, createdAt }) => isStalled || isStarting(createdAt))) mark("controller");
    if (replicas.some(({ isStalled }) => isStalled)) mark("watch");
    if (!cluster.api.isUp) mark("API server");
    if (ours.servers.state !== "leader") mark("leader");
    for (const { ip, status } of ours.agents) if (status !== "running") mark(`agent ${ip}`);
    for (const { ip, isPartitioned } of cluster.nodes) if (isPartitioned) mark(`kubelet ${ip}`);
  }

  /** Whether one of them has affected the controller at any time from `since` until now. */
  has(outages: readonly Outage[], since = this.world.clock.now): boolean {
    return outages.some((outage) => (this.seenAt.get(outage) ?? 0) + retryMs >= since);
  }
}
