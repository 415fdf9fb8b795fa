import type { HealthEntry } from "../consul/servers";
import type { Pod } from "../kubernetes/pod";

/** How long a finding of each rule may last. */
export const toleranceMs = {
  "no instance serves": 2000,
  "a ready instance is missing": 2000,
  "an exited container is found": 2000,
  "an agent is blocked": 2000,
  // These also allow a second for the kubelet's report.
  "a dispensable instance is found": 3000,
  // The agent must first run the probe, whose period and timeout are up to 7 s.
  "a cold instance is found": 10_000,
  "most instances are hidden": 3000,
  "a gate stays closed": 5000,
  "a gate stays open": 3000,
  "something is left behind": 20_000,
};

export type Rule = keyof typeof toleranceMs;

/** Something that is wrong at this moment. */
export interface Finding {
  readonly rule: Rule;
  /** Identifies it from one step to the next. */
  readonly subject: string;
  readonly service: string;
  /** The tag that the caller has looked up. */
  readonly tag?: string | undefined;
  /** The address of each node on which a change would end it. */
  readonly nodes: readonly string[];
  /** The instances that are wrongly found or missing. */
  readonly entries?: readonly HealthEntry[];
  /** What our callers get instead. */
  readonly answer?: readonly HealthEntry[];
  readonly pod?: Pod;
}

export function describeInstance(rule: Rule, entry: HealthEntry): Finding {
  const { Node, Service } = entry;
  const subject = `${Service.ID} on ${Node.Address}`;
  return { rule, subject, service: Service.Service, nodes: [Node.Address], entries: [entry] };
}
