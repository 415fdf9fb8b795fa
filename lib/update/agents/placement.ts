/** An entry of Consul's `/v1/health/state/any`. */
export interface HealthCheck {
  readonly Node: string;
  readonly Status: string;
  /** Empty for a check of the node itself. */
  readonly ServiceID: string;
  readonly ServiceName: string;
}

/** The nodes that run instances of one service. */
export interface ServiceNodes {
  readonly all: ReadonlySet<string>;
  readonly healthy: ReadonlySet<string>;
}

/** For each node, the services that have a healthy instance on it. */
export type Placement = ReadonlyMap<string, readonly ServiceNodes[]>;

export function buildPlacement(checks: readonly HealthCheck[]): Placement {
  const isPassing = ({ Status }: HealthCheck) => Status === "passing";
  const nodeChecks = checks.filter(({ ServiceID }) => ServiceID === "");
  const serviceChecks = checks.filter(({ ServiceID }) => ServiceID !== "");
  const unhealthyNodes = new Set(nodeChecks.filter((check) => !isPassing(check)).map(({ Node }) => Node));

  const placement = new Map<string, ServiceNodes[]>();
  for (const ofService of Map.groupBy(serviceChecks, ({ ServiceName }) => ServiceName).values()) {
    const byNode = Map.groupBy(ofService, ({ Node }) => Node);
    const service = { all: new Set(byNode.keys()), healthy: new Set<string>() };

    for (const [node, onNode] of byNode) {
      const instances = [...Map.groupBy(onNode, ({ ServiceID }) => ServiceID).values()];
      if (unhealthyNodes.has(node) || !instances.some((instance) => instance.every(isPassing))) continue;

      service.healthy.add(node);
      placement.set(node, [...(placement.get(node) ?? []), service]);
    }
  }
  return placement;
}

/**
 * Whether every service on the node keeps at least half of its nodes if this agent restarts too. A restarted agent
 * reports its HTTP and TCP checks as critical until they have run. One node per service is always allowed: a service
 * with a single healthy node would otherwise block the rollout forever.
 */
export function isSafeToRestart(node: string, restarting: readonly string[], placement: Placement): boolean {
  return (placement.get(node) ?? []).every(({ all, healthy }) => {
    const down = restarting.filter((other) => all.has(other));
    const serving = healthy.size - down.filter((other) => healthy.has(other)).length;
    return down.length === 0 || serving - 1 >= down.length + 1;
  });
}
