/** A large rollout without faults. Its times are the model's, so they count round trips and pauses, but no CPU time. */
import type { Program } from "./controller/program";
import { isPassing, lookUp } from "./judge/lookups";
import type { Pod } from "./kubernetes/pod";
import type { Shape } from "./kubernetes/shape";
import { Random } from "./random";
import { stepMs, World } from "./world";

export interface RolloutResult {
  /** For each pod, from its deletion until callers no longer find it. */
  readonly drainMs: number[];
  requests: number;
  consistentReads: number;
}

export const plainShape: Shape = {
  name: "orders",
  services: ["orders"],
  tags: [],
  changingTag: undefined,
  hasPrimary: false,
  kind: "Deployment",
  probeSeconds: 2,
  ownCheck: "none",
  sidecar: undefined,
  hasGate: true,
  isHostNetwork: false,
  deregistersOnExit: true,
  listenMs: 250,
  warmMs: 250,
  registerMs: 250,
};

/** A Deployment replaces a quarter of its pods at a time. */
const waves = 4;

export async function wait(world: World, durationMs: number): Promise<void> {
  for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs += stepMs) await world.step();
}

/** @param pauseMs between the deletions of one wave */
export async function runRollout(program: Program, podsPerNode: number, pauseMs: number): Promise<RolloutResult> {
  const world = new World(new Random("rollout"), program, { isEmpty: true });
  const { clock, cluster, ours } = world;
  const result: RolloutResult = { drainMs: [], requests: 0, consistentReads: 0 };
  const deletedAt = new Map<string, number>();

  function replace(pod: Pod): void {
    deletedAt.set(pod.ip, clock.now);
    cluster.deletePod(pod);
    cluster.createPod(`${pod.name}-next`, plainShape, 2, pod.node);
  }

  function recordHidden(): void {
    if (deletedAt.size === 0) return;

    const found = new Set(lookUp(ours, "orders", isPassing).map(({ Service }) => Service.Address));
    for (const [ip, at] of deletedAt) {
      if (found.has(ip)) continue;
      deletedAt.delete(ip);
      result.drainMs.push(clock.now - at);
    }
  }

  const pods = Array.from({ length: podsPerNode }, () => cluster.nodes)
    .flat()
    .map((node, i) => cluster.createPod(`orders-${i}`, plainShape, 1, node));
  await wait(world, 10_000);

  ours.servers.listeners.add(recordHidden);
  world.onRequest = ({ query }) => {
    result.requests++;
    if (query.has("consistent")) result.consistentReads++;
  };

  const waveSize = Math.ceil(pods.length / waves);
  while (pods.length > 0) {
    for (const [i, pod] of pods.splice(0, waveSize).entries()) clock.after(i * pauseMs, () => replace(pod));
    await wait(world, 4000);
  }
  await wait(world, 12_000);
  return result;
}
