import { setTimeout as sleep } from "timers/promises";
import { Pending, poll } from "../../../../lib/util/poll";
import { KubeNode } from "../../e2e/node";
import { combine, Figures, formatChanges, readSamples, Sample, summarize } from "../../e2e/samples";
import { consulNamespace, findLeader, Testbed, waitUntilCorrect } from "../../e2e/testbed";
import { Guarantees, Limit, Measurements, Scenario, ScenarioReport, Traffic } from "../runner";
import { repairRegistrations } from "./registrations";

/** What a scenario saw itself, in addition to the probes' samples. */
export interface Observation {
  /** Shown in the table. */
  readonly note?: string;
  readonly targets?: Guarantees;
  /** Targets that depend on the host's speed. The table reports them, and tests do not assert them. */
  readonly limits?: readonly Limit[];
  /** The node with the fault. Its own pods may be affected. */
  readonly faultyNode?: KubeNode;
  /** Tests assert the targets only for the samples before this time. `availability` applies them to all. */
  readonly targetsUntil?: number;
}

/** Starts the note of an event that times the removal of a dead instance. */
export const removalNote = "gone from HTTP lookups ";

/** A row of the availability table. */
export interface ClusterEvent {
  readonly name: string;
  /** Whether CI runs it. */
  readonly core?: boolean;
  /** Whether the event takes down the cache on the faulty node. In any other event, the cache must hide every failure. */
  readonly breaksCache?: boolean;
  /** Whether `availability` repeats it with the hooks in place of the controller. */
  readonly isComparedWithoutController?: boolean;
  /** Whether discovery stays wrong until an operator repairs it. With Spring's defaults, any event can have that effect. */
  readonly needsRepair?: boolean;
  /** Whether the deployment supports it. True by default. */
  appliesTo?(testbed: Testbed): boolean;
  /** Runs before the measurement starts. */
  prepare?(testbed: Testbed): Promise<void>;
  /** Causes the event, and undoes any fault. */
  inject(testbed: Testbed): Promise<Observation>;
  /** Runs after the measurement has ended. */
  cleanUp?(testbed: Testbed): Promise<void>;
  /**
   * @param all the figures of every probe
   * @param others the same without the probe on the faulty node
   */
  targets(all: Figures, others: Figures, withCache: boolean): Guarantees;
  /** Targets that depend on the host's speed. */
  limits?(all: Figures): Limit[];
}

type NodeSamples = readonly { readonly node: KubeNode; readonly samples: readonly Sample[] }[];

interface Probes {
  readonly probes: Traffic<NodeSamples>;
}

type Outcome = Observation & { readonly withCache: boolean; readonly hasRecovered: boolean };

export type PodScenario = Scenario<Testbed, Probes, Outcome> &
  Pick<ClusterEvent, "core" | "appliesTo" | "isComparedWithoutController">;

/** A report as `npm run availability -- --json` prints it. */
export interface ScenarioResult {
  readonly figures: Figures;
  readonly note: string;
  /** False if discovery was still wrong when the measurement ended. */
  readonly hasRecovered: boolean;
  readonly missedTargets: readonly string[];
  /** Each change in each probe's results. */
  readonly timeline: string;
}

/** Observes an event from a pod on every node, until discovery is correct again. */
export function observeFromPods(event: ClusterEvent): PodScenario {
  const mayNeedRepair = ({ deployment }: Testbed) =>
    event.needsRepair === true || deployment.springDiscovery === "none";

  return {
    ...event,
    async prepare(testbed) {
      // Kubernetes would replace agents that are still unavailable from the previous scenario all at once.
      await testbed.kubectl.waitForRollout(consulNamespace, testbed.deployment.agentDaemonSet);
      await event.prepare?.(testbed);
      await waitUntilCorrect(testbed);
    },
    traffic: { probes: recordProbes },
    async inject(testbed) {
      const observation = await event.inject(testbed);
      await findLeader(testbed);
      await waitForAgents(testbed);
      const hasRecovered = await waitForRecovery(testbed, mayNeedRepair(testbed));
      return { ...observation, hasRecovered, withCache: testbed.deployment.cache !== undefined };
    },
    async cleanUp(testbed) {
      await event.cleanUp?.(testbed);
      if (mayNeedRepair(testbed)) await repairRegistrations(testbed);
    },
    guarantees: (measurements) => ({
      ...measurements.targets,
      ...evaluateTargets(event, measurements, measurements.targetsUntil),
    }),
    limits(measurements) {
      const { probes, limits = [], targetsUntil } = measurements;
      const lateTargets = targetsUntil === undefined ? {} : evaluateTargets(event, measurements);

      return [
        ...limits,
        ...(event.limits?.(computeFigures(probes)) ?? []),
        ...Object.entries(lateTargets).map(([target, isMet]): Limit => [`misses of "${target}"`, Number(!isMet), 0]),
      ];
    },
  };
}

function evaluateTargets(
  event: ClusterEvent,
  { probes, faultyNode, withCache }: Measurements<Probes, Outcome>,
  until?: number,
): Guarantees {
  const all = computeFigures(probes, until);
  const others = computeFigures(
    probes.filter(({ node }) => node !== faultyNode),
    until,
  );

  return {
    ...event.targets(all, others, withCache),
    ...(withCache ? expectNoFailedRead(event.breaksCache ? others : all) : {}),
  };
}

/** @throws if discovery stays wrong, unless it may need a repair */
async function waitForRecovery(testbed: Testbed, mayNeedRepair: boolean): Promise<boolean> {
  if (!mayNeedRepair) return waitUntilCorrect(testbed).then(() => true);

  const hasRecovered = await waitUntilCorrect(testbed, { seconds: 45 }).then(
    () => true,
    () => false,
  );
  if (!hasRecovered) return false;

  // Calls also go to critical instances, and a few of them can succeed by chance.
  const end = Date.now();
  await sleep(5000);
  return testbed.nodes.every((node) => summarize(readSamples(node, end)).failedCalls === 0);
}

/** Correct lookups do not show that the agents are back, because the cache hides their absence. */
export async function waitForAgents({ nodes, servers: [server] }: Testbed): Promise<void> {
  for (const { address } of nodes) {
    await server?.waitUntil(`curl -sf --max-time 5 http://${address}:8500/v1/status/leader | grep -q :`, 300);
  }
}

/** A probe records its rounds in order, so none is outstanding once later ones are correct. */
function recordProbes({ nodes }: Testbed): Traffic<NodeSamples> {
  // A probe knows which instances it should find from its earlier samples.
  const start = Date.now() - 1500;
  return { stop: () => Promise.resolve(nodes.map((node) => ({ node, samples: readSamples(node, start) }))) };
}

function computeFigures(probes: NodeSamples, until = Infinity): Figures {
  return combine(probes.map(({ samples }) => summarize(samples.filter(({ time }) => time <= until))));
}

export function toResult({
  measurements,
  violations,
  exceededLimits,
}: ScenarioReport<Measurements<Probes, Outcome>>): ScenarioResult {
  const { probes, note = "", hasRecovered } = measurements;
  const changes = probes.flatMap(({ node, samples }) => formatChanges(samples).map((line) => `${node.name} ${line}`));
  return {
    figures: computeFigures(probes),
    note,
    hasRecovered,
    missedTargets: [...violations, ...exceededLimits],
    timeline: changes.join("\n"),
  };
}

/** Formats a result as one line. */
export function formatResult({ figures, note, missedTargets }: ScenarioResult): string {
  const counts = Object.entries(figures).map(([name, value]) => `${name} ${String(value)}`);
  return [counts.join(", "), note, ...missedTargets.map((target) => `missed: ${target}`)].filter(Boolean).join("; ");
}

/** The targets that hold without the cache while an agent or a server is down. */
export function expectDiscoverable({ failedDns, emptySeconds }: Figures): Guarantees {
  return { "no DNS lookup fails": failedDns === 0, "the service is never empty": emptySeconds === 0 };
}

/** The targets of a fault that only HTTP clients on its own node may notice. */
export function expectLocalImpact(all: Figures, others: Figures): Guarantees {
  return { ...expectDiscoverable(all), "no read fails on other nodes": others.failedHttp + others.failedKv === 0 };
}

/** The targets of an event that no application may notice, with or without the cache. */
export function expectNoImpact(figures: Figures): Guarantees {
  return {
    ...expectDiscoverable(figures),
    ...expectNoFailedRead(figures),
    "no call fails": figures.failedCalls === 0,
    "every new pod starts": figures.starts > 0 && figures.failedStarts === 0,
    "no healthy instance is missing": figures.missingSeconds === 0,
    "no dead instance is served": figures.deadSeconds === 0,
  };
}

function expectNoFailedRead({ failedHttp, failedKv }: Figures): Guarantees {
  return { "no HTTP lookup fails": failedHttp === 0, "no KV read fails": failedKv === 0 };
}

/** Polls a condition. @returns the seconds until it held, or undefined if it did not within `seconds` */
export async function timeUntil(condition: () => Promise<boolean>, seconds: number): Promise<number | undefined> {
  const start = Date.now();
  const check = async () => ((await condition()) ? Math.round((Date.now() - start) / 1000) : new Pending("not yet"));
  return poll<number | undefined>(check, { timeoutMs: seconds * 1000, intervalMs: 1000, onTimeout: () => undefined });
}
