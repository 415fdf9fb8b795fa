/** The controller is never worse than none. These rules know only the two datacenters and the pods' true state. */
import type { HealthEntry } from "../consul/servers";
import { isTrue } from "../kubernetes/api-server";
import { external, services, World } from "../world";
import { describeInstance, Finding } from "./finding";
import { hasAddress, isNotCritical, isPassing, listLookups, Lookup, lookUp, serves } from "./lookups";

export function isReadyAndServing(world: World, entry: HealthEntry): boolean {
  const application = world.cluster.findApplication(entry.Service);
  if (application === undefined) return serves(world, entry);

  // Nobody wanted a pod to stop that was only evicted because its kubelet is cut off.
  const { isServing, isReady, pod } = application;
  const isDismissed = pod.isDeleted && !isTrue(world.cluster.getStored(pod), "DisruptionTarget");
  return isServing && isReady && !pod.isLeaving && !isDismissed;
}

/** Saves comparing each lookup while every instance that serves also passes. */
function isAnythingWorse(world: World, service: string): boolean {
  const passing = lookUp(world.ours, service, isPassing);
  const isMatched = ({ Service: { Address, Tags } }: HealthEntry): boolean =>
    passing.some(({ Service }) => Service.Address === Address && Service.Tags.join() === Tags.join());
  return world.twin.servers.getHealth(service).some((entry) => !isMatched(entry) && serves(world, entry));
}

function compareLookup(world: World, service: string, { name, tag, includes }: Lookup): Finding[] {
  const answer = lookUp(world.ours, service, includes);
  const entries = lookUp(world.twin, service, includes).filter(
    (entry) => !hasAddress(answer, entry) && serves(world, entry),
  );

  const missing = entries
    .filter((entry) => isReadyAndServing(world, entry))
    .map((entry) => describeInstance("a ready instance is missing", entry));
  if (entries.length === 0 || answer.some((entry) => serves(world, entry))) return missing;

  const nodes = entries.map(({ Node }) => Node.Address);
  const subject = `${service} (${name})`;
  return [...missing, { rule: "no instance serves", subject, service, tag, nodes, entries, answer }];
}

/** An application that registers before it first listens has not exited. */
function hasExited({ cluster }: World, { Service }: HealthEntry): boolean {
  if (Service.ID === external.ID || Service.Service === "billing") return false;

  const application = cluster.findApplication(Service);
  if (application === undefined) return true;
  return !application.isListening && !(application.runs === 1 && application.registeredWith.size > 0);
}

/** The catalog cannot show this, but the heartbeats on such a node wait, and may expire. */
function compareAgents({ ours, twin }: World): Finding[] {
  return ours.agents
    .filter(({ ip, isBlocked }) => isBlocked && !twin.getAgent(ip).isBlocked)
    .map(({ ip }) => ({ rule: "an agent is blocked", subject: ip, service: "", nodes: [ip] }));
}

export function compareWithTwin(world: World): Finding[] {
  const findings = compareAgents(world);

  for (const service of services) {
    for (const lookup of isAnythingWorse(world, service) ? listLookups(world, service) : []) {
      findings.push(...compareLookup(world, service, lookup));
    }
    for (const entry of lookUp(world.ours, service, isNotCritical)) {
      if (hasExited(world, entry)) findings.push(describeInstance("an exited container is found", entry));
    }
  }
  return findings;
}
