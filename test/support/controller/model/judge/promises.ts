/** What the manual promises beyond doing no harm. A controller that did nothing would equal its twin. */
import { readinessGate } from "../../../../../lib/controller/runtime/config";
import type { HealthEntry } from "../consul/servers";
import { isControllerCheck } from "../consul/sweep";
import { isTrue } from "../kubernetes/api-server";
import type { Pod } from "../kubernetes/pod";
import { World } from "../world";
import { describeInstance, Finding } from "./finding";
import { hasAddress, isNotCritical, isPassing, listHidingChecks, lookUp, roleTags } from "./lookups";
import { isReadyAndServing } from "./twin-rules";

/** Instances that are leaving, cold or alone in hanging, and that no caller would miss. */
function findDispensable(world: World, service: string): Finding[] {
  const getApplication = ({ Service }: HealthEntry) => world.cluster.findApplication(Service);
  const isFlawless = (entry: HealthEntry): boolean => {
    const pod = getApplication(entry)?.pod;
    const isReady = pod !== undefined && !pod.isDeleted && isTrue(world.cluster.getStored(pod), "Ready");
    return isReady && isPassing(entry) && isReadyAndServing(world, entry);
  };

  const found = lookUp(world.ours, service, isNotCritical);
  const answers = [found, ...roleTags.map((tag) => found.filter(({ Service }) => Service.Tags.includes(tag)))];
  const unready = world.ours.servers.getHealth(service).filter((entry) => getApplication(entry)?.isReady === false);

  return found.flatMap((entry) => {
    const application = getApplication(entry);
    if (application?.isListening !== true) return [];

    const { isReady, isServing, hasBeenReady, pod } = application;
    const isFailing = !isReady && !isServing && (!hasBeenReady || unready.length === 1);
    if (!isFailing && !pod.isLeaving) return [];

    // Every lookup that returns it must have another. But nobody can miss an instance that has never worked.
    const affected = hasBeenReady || isServing ? answers.filter((entries) => entries.includes(entry)) : [found];
    const answer = found.filter((other) => isFlawless(other) && affected.every((entries) => entries.includes(other)));
    const rule = hasBeenReady || pod.isLeaving ? "a dispensable instance is found" : "a cold instance is found";
    return answer.length > 0 ? [{ ...describeInstance(rule, entry), answer }] : [];
  });
}

/** The few that were left would be overloaded too. */
function findMostHidden(world: World, service: string): Finding[] {
  const answer = lookUp(world.ours, service, isNotCritical);
  const entries = lookUp(world.twin, service, isNotCritical).filter((entry) => {
    const application = world.cluster.findApplication(entry.Service);
    const isEstablished =
      application?.hasBeenReady === true && !application.pod.isLeaving && !application.pod.isDeleted;
    const isHidden = !hasAddress(answer, entry) && listHidingChecks(world, entry).length > 0;
    return isEstablished && application.isServing && isHidden;
  });
  if (answer.length === 0 || new Set(entries.map(({ Service }) => Service.Address)).size <= answer.length) return [];

  const nodes = entries.map(({ Node }) => Node.Address);
  return [{ rule: "most instances are hidden", subject: service, service, nodes, entries, answer }];
}

/** A check on an instance that is fine, or the instance of a pod that is gone. */
function findLeftovers(world: World, service: string): Finding[] {
  const isLeftover = (entry: HealthEntry): boolean =>
    isReadyAndServing(world, entry)
      ? entry.Checks.some(isControllerCheck)
      : world.cluster.findPod(entry.Service.Address) === undefined;

  return lookUp(world.ours, service, isLeftover).map((entry) => describeInstance("something is left behind", entry));
}

/** An instance that an earlier pod or container has left at this address looks the same as this one's. */
export function hasInstances({ ours }: World, { node, ip, shape }: Pod): boolean {
  const instances = ours.getAgent(node.ip).state.listServices();
  return shape.services.every((name) => instances.some(({ Service, Address }) => Service === name && Address === ip));
}

function findWrongGate(world: World, pod: Pod): Finding[] {
  const stored = world.cluster.getStored(pod);
  if (!pod.shape.hasGate || pod.isForeign || pod.isDeleted || pod.isLeaving || pod.hasEnded) return [];
  const finding = { subject: pod.name, service: pod.shape.services[0] ?? "", nodes: [pod.node.ip], pod };

  if (isTrue(stored, readinessGate)) {
    const hasLastingInstance = pod.shape.ownCheck !== "ttl" && hasInstances(world, pod);
    const isBrokenUpdate = pod.updatedAt !== undefined && !pod.canRegister && !hasLastingInstance;
    return isBrokenUpdate && isTrue(stored, "Ready") ? [{ ...finding, rule: "a gate stays open" }] : [];
  }

  const agent = world.ours.getAgent(pod.node.ip);
  const failing = agent.state.listChecks().filter((check) => check.Status !== "passing" && !isControllerCheck(check));
  const isFound = pod.applications.every(({ id, isReady, isServing, registeredWith }) => {
    const isRegistered = registeredWith.has(agent) && agent.state.getService(id)?.Address === pod.ip;
    return isRegistered && isReady && isServing && !failing.some(({ ServiceID }) => [id, ""].includes(ServiceID));
  });
  return isFound ? [{ ...finding, rule: "a gate stays closed" }] : [];
}

export function findBrokenPromises(world: World): Finding[] {
  const findings = world.cluster.pods.flatMap((pod) => findWrongGate(world, pod));
  for (const service of ["orders", "stock"]) {
    for (const find of [findDispensable, findMostHidden, findLeftovers]) findings.push(...find(world, service));
  }
  return findings;
}
