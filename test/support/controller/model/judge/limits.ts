/** The only excuses for a finding. Each quotes the manual or the design notes, and a test checks the quotation. */
import type { Agent } from "../consul/agent";
import type { HealthEntry } from "../consul/servers";
import { isControllerCheck } from "../consul/sweep";
import { isTrue } from "../kubernetes/api-server";
import type { Application } from "../kubernetes/pod";
import { forcedGraceMs } from "../kubernetes/cluster";
import type { World } from "../world";
import type { Finding, Rule } from "./finding";
import { listHidingChecks, roleTags } from "./lookups";
import type { Outage, Outages } from "./outages";

interface Situation extends Finding {
  readonly world: World;
  readonly outages: Outages;
  /** When the finding began. */
  readonly since: number;
}

export interface Limit {
  readonly name: string;
  readonly quotation: string;
  readonly applies: (situation: Situation) => boolean;
}

/** The longest interval of an instance's own check, with its timeout. */
const ownCheckMs = 12_000;
const probeTimeoutMs = 2000;
const sweepMs = 8000;
const slowGateMs = 30_000;
const oldHeartbeatMs = 30_000;

/** Whether callers lack something that the twin's have. Otherwise the controller has only failed to help. */
const isHarm = (rule: Rule): boolean =>
  ["no instance serves", "a ready instance is missing", "most instances are hidden"].includes(rule);
const isOmission = (rule: Rule): boolean => !isHarm(rule) && rule !== "an agent is blocked";
const isAboutTheDead = (rule: Rule): boolean =>
  ["an exited container is found", "something is left behind"].includes(rule);

function areHiddenBy(
  world: World,
  entries: readonly HealthEntry[],
  isCause: (agent: Agent, checkId: string) => boolean,
): boolean {
  return entries.every((entry) =>
    listHidingChecks(world, entry).some(({ CheckID }) => isCause(world.ours.getAgent(entry.Node.Address), CheckID)),
  );
}

function findRegistration({ cluster }: World, { Node, Service }: HealthEntry) {
  return cluster.nodes.find(({ ip }) => ip === Node.Address)?.registrations.get(Service.ID);
}

function isUnableToHelp({ rule, outages, nodes, pod, answer = [] }: Situation): boolean {
  if (!isOmission(rule)) return false;
  if (rule === "a gate stays open") return outages.has(["controller", "API server"], pod?.updatedAt);

  const isCutOff = (ip: string): boolean => outages.has([`agent ${ip}`, `kubelet ${ip}`]);
  const areOthersCutOff = answer.length > 0 && answer.every(({ Node }) => isCutOff(Node.Address));
  const needed: Outage[] = rule.includes("gate") ? [] : ["leader"];
  return outages.has(["controller", "API server", ...needed]) || nodes.every(isCutOff) || areOthersCutOff;
}

function isFrozen({ rule, outages, nodes }: Situation): boolean {
  return isHarm(rule) && nodes.every((ip) => outages.has(["leader", `agent ${ip}`]));
}

/** A check that would pass if it ran now needs no controller, and is not excused. */
function awaitsController({ rule, world, outages, entries = [] }: Situation): boolean {
  const cannotPass = (agent: Agent, checkId: string): boolean => {
    const target = agent.checks.getTarget(checkId);
    return agent.state.getCheck(checkId) !== undefined && (!target || world.cluster.probe(target) !== "success");
  };
  return isHarm(rule) && outages.has(["controller"]) && areHiddenBy(world, entries, cannotPass);
}

function awaitsProbe({ rule, world, since, entries = [] }: Situation): boolean {
  const { now } = world.clock;
  const isInProgress = (agent: Agent, checkId: string): boolean => agent.checks.getRequestEnd(checkId) > now;
  return isHarm(rule) && now - since < probeTimeoutMs && areHiddenBy(world, entries, isInProgress);
}

function awaitsFirstHeartbeat({ rule, world, entries = [] }: Situation): boolean {
  const isSilent = ({ Service }: HealthEntry): boolean => {
    const application = world.cluster.findApplication(Service);
    if (application === undefined || application.runs < 2 || application.registeredWith.size > 0) return false;

    const { sidecar, probeSeconds, ownCheck } = application.pod.shape;
    return sidecar === "istio-proxy" && probeSeconds === 0 && ownCheck === "ttl";
  };
  return isHarm(rule) && entries.every(isSilent);
}

/** A container that has exited, or whose node has lost power, is no excuse. */
function isFailureUnreported({ rule, world, answer = [] }: Situation): boolean {
  const seemsReady = ({ Service }: HealthEntry): boolean => {
    const application = world.cluster.findApplication(Service);
    if (application?.startedAt === undefined) return false;
    return world.cluster.api.isUp && isTrue(world.cluster.getStored(application.pod), "Ready");
  };
  return rule === "no instance serves" && answer.some(seemsReady);
}

/** In the twin, a new pod can be found early through the instance, or the check status, that a dead one has left. */
function startsAfresh({ rule, world, entries = [] }: Situation): boolean {
  const isInherited = (entry: HealthEntry): boolean => {
    const { application, at = 0 } = findRegistration(world, entry) ?? {};
    if (application !== world.cluster.findApplication(entry.Service)) return true;

    const isUnchecked = application?.pod.shape.ownCheck === "http" && world.clock.now - at < ownCheckMs;
    return isUnchecked && listHidingChecks(world, entry).length === 0;
  };
  return isHarm(rule) && entries.every(isInherited);
}

function hasEndedUnseen({ rule, world, outages, entries = [] }: Situation): boolean {
  const isUnseen = (entry: HealthEntry): boolean => {
    const pod = findRegistration(world, entry)?.application.pod;
    const endedAt = pod?.getEndAt(entry.Service.Address);
    if (pod === undefined || endedAt === undefined) return false;

    const isNodeFollowed = world.cluster.pods.some(({ node, isForeign }) => node === pod.node && !isForeign);
    if (isNodeFollowed && entry.Checks.some(isControllerCheck)) return false;

    const areReplicasNew = world.controller.replicas.every(({ createdAt }) => createdAt >= endedAt - forcedGraceMs);
    return areReplicasNew || outages.has(["controller", "API server", `kubelet ${pod.node.ip}`], endedAt);
  };
  return isAboutTheDead(rule) && entries.every(isUnseen);
}

/** It is no excuse for finding an instance with heartbeats, if Kubernetes shows that its pod has stopped. */
function isTakenOver({ rule, world, entries = [] }: Situation): boolean {
  const isAnswered = (entry: HealthEntry): boolean => {
    const { Address, Port, Service } = entry.Service;
    const pod = world.cluster.findLastHolder(Address);
    if (pod === undefined || pod.shape.services.includes(Service)) return false;

    const dead = findRegistration(world, entry)?.application.pod;
    const isEndReported = dead?.ip === Address && !(dead.isDeletedByForce && pod.isForeign);
    if (rule === "an exited container is found" && isEndReported && dead.shape.ownCheck === "ttl") return false;

    const hasListened = ({ port, isListening, exitedAt }: Application): boolean =>
      port === Port && (isListening || exitedAt !== undefined);
    return pod.shape.sidecar === "istio-proxy" || pod.applications.some(hasListened);
  };
  return isAboutTheDead(rule) && entries.every(isAnswered);
}

function isBehindProxy({ rule, world, entries = [] }: Situation): boolean {
  const isUndetectable = ({ Service }: HealthEntry): boolean => {
    const application = world.cluster.findApplication(Service);
    if (application?.pod.shape.sidecar !== "istio-proxy") return false;

    const { probeSeconds, ownCheck } = application.pod.shape;
    return application.startedAt !== undefined || (probeSeconds === 0 && ownCheck !== "ttl");
  };
  return rule === "an exited container is found" && entries.every(isUndetectable);
}

function awaitsSweep({ rule, world, outages, since, entries = [] }: Situation): boolean {
  const isRevoked = ({ state, servers }: Agent, checkId: string): boolean =>
    !servers.tokens.has(state.getCheckToken(checkId) ?? "");
  const isRecent = world.clock.now - since < sweepMs;
  return isHarm(rule) && isRecent && outages.has(["controller"]) && areHiddenBy(world, entries, isRevoked);
}

/** It is no excuse if the instance's port is closed. */
function isUndoneByLaggingReplica({ rule, world, outages, entries = [] }: Situation): boolean {
  const hasProxy = ({ Service }: HealthEntry): boolean =>
    world.cluster.findPod(Service.Address)?.shape.sidecar === "istio-proxy";
  const isRunning = rule === "a dispensable instance is found" || rule === "a cold instance is found";
  return outages.has(["watch"]) && (isRunning || (rule === "an exited container is found" && entries.every(hasProxy)));
}

function isBlockedByEarlierChange({ rule, outages, nodes }: Situation): boolean {
  return rule === "an agent is blocked" && !nodes.some((ip) => outages.hasLateWrite(ip));
}

function isAgentSlow({ rule, world, outages, since }: Situation): boolean {
  const earliest = world.clock.now - slowGateMs;
  const isRecent = since > earliest || outages.has(["controller", "API server"], earliest);
  return rule === "a gate stays closed" && outages.has(["leader"]) && isRecent;
}

function awaitsOldHeartbeat({ rule, world, pod }: Situation): boolean {
  const hasRestarted = ({ runs, startedAt = 0 }: Application): boolean =>
    runs > 1 && world.clock.now - startedAt < oldHeartbeatMs;
  return rule === "a gate stays closed" && pod?.shape.ownCheck === "ttl" && pod.applications.some(hasRestarted);
}

/** The lookups without that tag are judged too, and have no such excuse. */
function losesChangingTag({ world, tag, entries = [] }: Situation): boolean {
  const isStateless = ({ Service }: HealthEntry): boolean =>
    world.cluster.findPod(Service.Address)?.shape.kind !== "StatefulSet";
  return tag !== undefined && !roleTags.includes(tag) && entries.every(isStateless);
}

/** The twin may also have that tag on an instance that a dead pod has left. */
function losesTagOfColdPod(situation: Situation): boolean {
  const { world, tag, entries = [] } = situation;
  const isCold = ({ Service }: HealthEntry): boolean => world.cluster.findApplication(Service)?.hasBeenReady === false;
  return tag !== undefined && startsAfresh({ ...situation, entries: entries.filter((entry) => !isCold(entry)) });
}

function keepsTagOfStatefulPod({ rule, world, outages, entries = [], answer = [] }: Situation): boolean {
  const reachable = answer.filter(({ Node }) => !outages.has([`agent ${Node.Address}`, `kubelet ${Node.Address}`]));
  const isNeeded = ({ Service }: HealthEntry): boolean =>
    world.cluster.findPod(Service.Address)?.shape.kind === "StatefulSet" &&
    Service.Tags.some((tag) => !reachable.some((other) => other.Service.Tags.includes(tag)));
  return rule === "a dispensable instance is found" && entries.every(isNeeded);
}

export const limits: readonly Limit[] = [
  { name: "outage", quotation: "A dead instance leaves when its own check fails.", applies: isUnableToHelp },
  { name: "fresh start", quotation: "A new pod inherits no instance.", applies: startsAfresh },
  { name: "frozen catalog", quotation: "A hidden instance stays hidden after it recovers", applies: isFrozen },
  {
    name: "no controller",
    quotation: "An unready or terminating instance stays hidden even if it loses its substitute.",
    applies: awaitsController,
  },
  { name: "revoked token", quotation: "returns up to 8 s late", applies: awaitsSweep },
  {
    name: "unreported failure",
    quotation: "Calls fail until its probe or its own check notices",
    applies: isFailureUnreported,
  },
  { name: "probe in progress", quotation: "A probe is in progress.", applies: awaitsProbe },
  {
    name: "failed heartbeat",
    quotation: "it fails the instance's own TTL check, until the next heartbeat",
    applies: awaitsFirstHeartbeat,
  },
  {
    name: "blocked agent",
    quotation: "A check changes its status without a leader.",
    applies: isBlockedByEarlierChange,
  },
  {
    name: "unseen end",
    quotation: "if no replica saw its pod end, or those that did have stopped since",
    applies: hasEndedUnseen,
  },
  { name: "address taken", quotation: "another server takes its address and port", applies: isTakenOver },
  {
    name: "proxy",
    quotation: "Behind a proxy, a container that has restarted counts as running.",
    applies: isBehindProxy,
  },
  { name: "lagging replica", quotation: "A replica whose watch lags", applies: isUndoneByLaggingReplica },
  { name: "slow gate", quotation: "Without a leader, that can take", applies: isAgentSlow },
  {
    name: "old heartbeat",
    quotation: "the gate waits up to 30 s for its last heartbeat to expire",
    applies: awaitsOldHeartbeat,
  },
  { name: "changing tag", quotation: "A caller that looks up the old version's tag", applies: losesChangingTag },
  { name: "cold pod's tag", quotation: "A lookup of a tag that only it has finds nothing", applies: losesTagOfColdPod },
  {
    name: "stateful pod's tag",
    quotation: "A pod with a tag of its own is not drained",
    applies: keepsTagOfStatefulPod,
  },
];
