// Finds out whether enough nodes can take the pods of each workload.

import { findObject, listObjects } from "../../../../lib/kubernetes/read";
import { hasPodEnded } from "../../../../lib/kubernetes/pod";
import { cacheName } from "../../../../lib/node-cache/config";
import { formatNames } from "../../../../lib/util/names";
import { fail, Finding, hasFailure, ok, unknown, warn } from "../../../report/finding";
import { requireSettings } from "../context";
import { KubernetesContext, orAdvisory, unique } from "../kubernetes-context";
import { findAutoscaler } from "./autoscaler";
import { listAdmittedWorkloads } from "./dry-run";
import { findObstacle, findShortage, getRequests, listNodes, Node } from "./nodes";
import { Amounts, combine, describeObject, isJob, isPodOf, listWorkloads, LivePod, Workload } from "./pod-spec";

/** A pod that is on a node, or will be. */
interface Occupant {
  readonly nodeName: string;
  readonly requests: Amounts;
  readonly priority: number;
  /** Undefined if the pod is not the stack's. */
  readonly owner: Workload | undefined;
}

interface Cluster {
  readonly nodes: readonly Node[];
  /** The pods after the next update, by node. */
  readonly occupants: ReadonlyMap<string, readonly Occupant[]>;
  /** The pods that run now, by node. */
  readonly running: ReadonlyMap<string, readonly Occupant[]>;
  /** Whether a pod of the stack is on a node. */
  readonly isDeployed: boolean;
}

const systemPriorities: Readonly<Partial<Record<string, number>>> = {
  "system-cluster-critical": 2_000_000_000,
  "system-node-critical": 2_000_001_000,
};

const placementSettings = ["count", "nodeSelector", "tolerations", "resources", "priorityClassName"].flatMap((key) => [
  `servers.${key}`,
  `agents.${key}`,
]);

const fix = "Add or free up nodes, or change nodeSelector, tolerations or resources in the stack's settings";

export async function checkScheduling(context: KubernetesContext): Promise<Finding[]> {
  if (listWorkloads(context.objects).length === 0) return [];
  requireSettings({ unusable: context.unusable ?? new Map() }, ...placementSettings);

  return orAdvisory("the nodes for the pods", async () => {
    const workloads = await listAdmittedWorkloads(context);
    const cluster = await readCluster(context, workloads);

    const findings: Finding[] = [];
    for (const workload of workloads) {
      const finding = checkWorkload(workload, await readPreemptionPriority(context, workload), cluster);
      if (finding && !findings.some(({ message }) => message === finding.message)) findings.push(finding);
    }

    const cache = workloads.find(({ object }) => object.kind === "DaemonSet" && object.name === cacheName);
    if (cache !== undefined) findings.push(...checkCacheUpdate(cache, cluster));

    if (findings.length === 0) return [ok("enough nodes can take the stack's pods")];
    return hasFailure(findings) ? allowForAutoscaler(context, findings) : findings;
  });
}

async function readCluster(context: KubernetesContext, workloads: readonly Workload[]): Promise<Cluster> {
  const nodes = await listNodes(context.api);

  const running: Occupant[] = [];
  for await (const pod of listObjects<LivePod>(context.api, "/api/v1/pods")) {
    const { metadata, spec } = pod;
    if (spec.nodeName === undefined || hasPodEnded(pod)) continue;

    const isInNamespace = metadata.namespace === context.cluster.namespace;
    const owner = workloads.find((workload) => isInNamespace && isPodOf(workload, metadata.labels));
    running.push({ nodeName: spec.nodeName, requests: getRequests(spec), priority: spec.priority ?? 0, owner });
  }

  // The agents and the caches take their share of each node, also if they are new or about to change.
  const daemons = workloads
    .filter(({ object }) => object.kind === "DaemonSet")
    .flatMap((owner) =>
      nodes
        .filter((node) => !findObstacle(owner, node) && !findShortage(owner, node, {}))
        .map(({ name }) => ({ nodeName: name, requests: getRequests(owner.spec), priority: Infinity, owner })),
    );
  const others = running.filter(({ owner }) => owner?.object.kind !== "DaemonSet");

  const groupByNode = (pods: readonly Occupant[]) => Map.groupBy(pods, ({ nodeName }) => nodeName);
  return {
    nodes,
    occupants: groupByNode([...others, ...daemons]),
    running: groupByNode(running),
    isDeployed: running.some(({ owner }) => owner !== undefined),
  };
}

/** The workload's pods can preempt those below this priority. */
async function readPreemptionPriority({ api }: KubernetesContext, { spec }: Workload): Promise<number> {
  const { priorityClassName: name, priority = 0 } = spec;
  if (name === undefined) return priority;

  const system = systemPriorities[name];
  if (system !== undefined) return system;

  const path = `/apis/scheduling.k8s.io/v1/priorityclasses/${encodeURIComponent(name)}`;
  const found = await findObject<{ value: number; preemptionPolicy?: string }>(api, path);
  return found?.preemptionPolicy === "Never" ? -Infinity : (found?.value ?? priority);
}

/** @returns undefined if the workload has the nodes that it needs */
function checkWorkload(workload: Workload, priority: number, cluster: Cluster): Finding | undefined {
  const { object, labels } = workload;
  const isOwn = ({ owner }: Occupant): boolean => owner !== undefined && isPodOf(owner, labels);

  const verdicts = cluster.nodes.map((node) => {
    const occupants = cluster.occupants.get(node.name) ?? [];
    const staying = occupants.filter((occupant) => !isOwn(occupant) && occupant.priority >= priority);
    const shortage = findShortage(workload, node, combine(staying.map(({ requests }) => requests)));

    // A cordon or a taint keeps only new pods away.
    const keepsPod = occupants.some(isOwn) && !shortage && !findObstacle(workload, { ...node, taints: [] });
    const obstacle = findObstacle(workload, node);
    const others = combine(occupants.filter((occupant) => !isOwn(occupant)).map(({ requests }) => requests));
    const preempts = !obstacle && findShortage(workload, node, others) !== undefined;
    return { node, keepsPod, preempts, reason: obstacle ?? shortage, isOnlyFull: !obstacle && shortage !== undefined };
  });

  // Each server needs a host of its own.
  const needed = object.kind === "StatefulSet" ? (object.replicas ?? 1) : 1;
  const available = countHosts(verdicts.filter(({ reason }) => reason === undefined));
  const subject = describeObject(object);

  if (available >= needed) {
    const full = verdicts.filter(({ isOnlyFull }) => isOnlyFull);
    if (object.kind !== "DaemonSet") return undefined;
    if (full.length > 0) return warn(`some nodes cannot run ${subject}${formatReasons(full)}`, fix);

    // `checkCacheUpdate` names the cache's nodes.
    const tight = verdicts.filter(({ preempts }) => preempts);
    if (tight.length === 0 || object.name === cacheName) return undefined;
    return warn(`the requests of ${subject} will preempt pods with a lower priority on ${formatNodes(tight)}`, fix);
  }

  const message =
    `${subject} needs ${needed === 1 ? "a node" : `${needed} nodes, one for each server`}, ` +
    `but ${available} of ${verdicts.length} can take a new pod${formatReasons(verdicts)}`;
  const worksNow = isJob(object)
    ? cluster.isDeployed
    : countHosts(verdicts.filter(({ reason, keepsPod }) => reason === undefined || keepsPod)) >= needed;
  return worksNow ? warn(message, fix) : fail(message, fix);
}

/** A new pod of the cache starts before the old pod stops. The running pods may request more than their replacements. */
function checkCacheUpdate(cache: Workload, { nodes, occupants, running }: Cluster): Finding[] {
  const findShortageBeside = (node: Node, pods: readonly Occupant[] = []): string | undefined =>
    findShortage(cache, node, combine(pods.map(({ requests }) => requests)));

  const verdicts = nodes
    .filter((node) => occupants.get(node.name)?.some(({ owner }) => owner === cache))
    .map((node) => ({
      node,
      reason: findShortageBeside(node, occupants.get(node.name)) ?? findShortageBeside(node, running.get(node.name)),
    }));
  const tight = verdicts.filter(({ reason }) => reason !== undefined);
  if (tight.length === 0) return [];

  return [
    warn(
      "each update of the cache starts a second pod on every node, and will preempt pods with a lower priority " +
        `on the nodes that lack room for it (${formatNodes(tight)})${formatReasons(tight)}`,
      "Keep the requests of one cache pod (agents.cache.resources) free on every node",
    ),
  ];
}

function countHosts(verdicts: readonly { readonly node: Node }[]): number {
  return unique(verdicts.map(({ node }) => node.labels["kubernetes.io/hostname"] ?? node.name)).length;
}

function formatNodes(verdicts: readonly { readonly node: Node }[]): string {
  return formatNames(verdicts.map(({ node }) => node.name));
}

/** For example ": 1 cordoned, 2 with too little memory". */
function formatReasons(verdicts: readonly { readonly reason: string | undefined }[]): string {
  const reasons = verdicts.flatMap(({ reason }) => reason ?? []);
  const counts = [...Map.groupBy(reasons, (reason) => reason)].map(([reason, { length }]) => `${length} ${reason}`);
  return counts.length === 0 ? "" : `: ${counts.join(", ")}`;
}

/** An autoscaler adds nodes only once the pods are pending. */
async function allowForAutoscaler(context: KubernetesContext, findings: readonly Finding[]): Promise<Finding[]> {
  const replaceFailures = (replace: (message: string) => Finding): Finding[] =>
    findings.map((finding) => (finding.status === "fail" ? replace(finding.message) : finding));

  try {
    const autoscaler = await findAutoscaler(context);
    if (autoscaler === undefined) return [...findings];
    return replaceFailures((message) => warn(message, `Check that ${autoscaler} can add such nodes`));
  } catch (error) {
    const cause = `Cannot check for an autoscaler: ${(error as Error).message}`;
    return replaceFailures((message) => unknown(`${message}. ${cause}`, fix));
  }
}
