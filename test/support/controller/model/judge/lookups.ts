/** What callers get from a datacenter. */
import type { Datacenter } from "../consul/datacenter";
import type { Check, HealthEntry } from "../consul/servers";
import { isControllerCheck } from "../consul/sweep";
import { external, World } from "../world";

export interface Lookup {
  readonly name: string;
  readonly tag?: string;
  readonly includes: (entry: HealthEntry) => boolean;
}

export const isPassing = ({ Checks }: HealthEntry): boolean => Checks.every(({ Status }) => Status === "passing");
export const isNotCritical = ({ Checks }: HealthEntry): boolean => Checks.every(({ Status }) => Status !== "critical");

const filters: readonly Lookup[] = [
  { name: "passing", includes: isPassing },
  { name: "not critical", includes: isNotCritical },
  { name: "unfiltered", includes: () => true },
];

/** The tags that callers rely on through every release. */
export const roleTags = ["stable", "canary", "primary"];

/** Each filter, alone and with each tag that the twin's catalog has now. */
export function listLookups({ twin }: World, service: string): Lookup[] {
  const tags = new Set(twin.servers.getHealth(service).flatMap(({ Service }) => Service.Tags));

  return filters.flatMap((filter) => [
    filter,
    ...[...tags].map((tag): Lookup => ({
      name: `${filter.name}, tag ${tag}`,
      tag,
      includes: (entry) => entry.Service.Tags.includes(tag) && filter.includes(entry),
    })),
  ]);
}

/** While the servers are down, callers keep the last answer. */
export function lookUp({ servers }: Datacenter, service: string, includes: Lookup["includes"]): HealthEntry[] {
  return servers.getHealth(service).filter(includes);
}

/** Callers see an address, whichever instance ID it has. */
export function hasAddress(answer: readonly HealthEntry[], { Service }: HealthEntry): boolean {
  return answer.some((other) => other.Service.Address === Service.Address);
}

export function serves({ cluster }: World, { Service }: HealthEntry): boolean {
  return Service.ID === external.ID || cluster.findApplication(Service)?.isServing === true;
}

/** The controller's checks that fail in our catalog. */
export function listHidingChecks({ ours }: World, { Node, Service }: HealthEntry): Check[] {
  const checks = [...ours.getAgent(Node.Address).catalog.checks.values()].filter(isControllerCheck);
  return checks.filter(({ ServiceID, Status }) => ServiceID === Service.ID && Status !== "passing");
}
