/** What the pods of a workload have in common. */
import type { Random } from "../random";

export interface Shape {
  readonly name: string;
  /** One container for each. */
  readonly services: readonly string[];
  /** Those of every pod. */
  readonly tags: readonly string[];
  /** Kratos adds a tag that changes with each release, and Dubbo one that changes with each process. */
  readonly changingTag: "version" | "timestamp" | undefined;
  /** Whether the first pod of a StatefulSet has the tag `primary`. */
  readonly hasPrimary: boolean;
  /** A StatefulSet's pods keep their names, and use them as instance IDs. A CloneSet is updated in place. */
  readonly kind: "Deployment" | "StatefulSet" | "CloneSet";
  /** The period of the readiness probe. 0 if there is none. */
  readonly probeSeconds: number;
  readonly ownCheck: "ttl" | "http" | "none";
  /** `istio-proxy` accepts every connection to the pod. `logs` has nothing to do with the application. */
  readonly sidecar: "istio-proxy" | "logs" | undefined;
  readonly hasGate: boolean;
  readonly isHostNetwork: boolean;
  readonly deregistersOnExit: boolean;
  /** The times from a container's start until it listens, until it serves, and until it registers. */
  readonly listenMs: number;
  readonly warmMs: number;
  readonly registerMs: number;
}

export function drawShape(random: Random, name: string, services: readonly string[], tags: readonly string[]): Shape {
  const listenMs = random.pick([250, 4000, 4000, 15_000]);
  const sidecar = random.pick([undefined, undefined, "logs", "istio-proxy"]);
  const tagging = random.fork(`tags of ${name}`);

  return {
    name,
    services,
    tags,
    changingTag: tagging.pick([undefined, "version", "version", "timestamp"]),
    hasPrimary: tagging.chance(0.5),
    kind: random.pick(["Deployment", "Deployment", "StatefulSet", "CloneSet"]),
    probeSeconds: random.pick([0, 2, 2, 2, 5]),
    ownCheck: random.pick(["ttl", "ttl", "ttl", "http", "none"]),
    sidecar,
    hasGate: random.chance(0.5),
    isHostNetwork: random.chance(0.1) && sidecar !== "istio-proxy",
    deregistersOnExit: random.chance(0.5),
    listenMs,
    warmMs: listenMs + random.pick([0, 0, 10_000]),
    registerMs: random.pick([0, listenMs, listenMs, listenMs, listenMs + 8000]),
  };
}
