// Explains why an application is missing from discovery. Pure.

import type { V1Pod } from "@kubernetes/client-node";
import { isWorker, runsToCompletion } from "../../../lib/apps/injection";
import { matchesService } from "../../../lib/consul/service-patterns";
import { listsReadinessGate, readinessGate } from "../../../lib/controller/runtime/config";
import { findCondition, hasPodEnded, isPodReady } from "../../../lib/kubernetes/pod";
import { getWorkload, getWorkloadKey } from "../../../lib/kubernetes/workload";
import { formatDocsPath } from "../../../lib/util/hints";
import {
  App,
  AppFault,
  groupPodsByApp,
  Instance,
  isTeam,
  listServicePatterns,
  matchPods,
  Registrations,
} from "./catalog";
import { findUnconnectedPods } from "./labelled-pods";
import { createPodDiagnosis, Diagnose } from "./pod-diagnosis";
import { formatPod, isTerminating } from "./pods";

const connectPage = formatDocsPath("operations/applications.md#2-connect-its-pods");

export function findMissingServices(all: Registrations): AppFault[] {
  const current = { ...all, pods: all.pods.filter((pod) => !hasPodEnded(pod)) };
  const diagnose = createPodDiagnosis(current);

  const waiting = current.pods.filter((pod) => isWaitingAtGate(pod, current));
  const describeWaiting = (pods: readonly V1Pod[]): string =>
    `${formatPods(pods)} ${pods.length === 1 ? "waits" : "wait"} at the readiness gate`;

  return [
    ...findUnconnectedPods(current),
    ...describeCauses(waiting, diagnose, describeWaiting),
    ...findAppsWithoutInstance(current, new Set(waiting), diagnose),
  ];
}

/** For a stack whose pods, if it has any, are unknown. */
export function findMissingApps(apps: readonly App[], instances: readonly Instance[]): AppFault[] {
  return describeAbsentApps(listMissingApps(apps, instances), false);
}

/** Those that may register, and that no lookup finds. */
function listMissingApps(apps: readonly App[], instances: readonly Instance[]): App[] {
  const passing = [...new Set(instances.filter(({ isPassing }) => isPassing).map(({ service }) => service))];

  return apps.filter((app) => {
    const patterns = listServicePatterns(app);
    return patterns.length > 0 && !passing.some((service) => matchesService(patterns, service));
  });
}

/** A pod that no kubelet has taken has not got that far. `findUnfollowedGates` covers the other namespaces. */
function isWaitingAtGate(pod: V1Pod, { followed }: Registrations): boolean {
  const { metadata, spec, status } = pod;
  if (!listsReadinessGate(spec) || isTerminating(pod) || status?.hostIP === undefined) return false;

  const isFollowed = followed.some(({ name }) => name === metadata?.namespace);
  return isFollowed && findCondition(status.conditions, readinessGate)?.status !== "True";
}

function findAppsWithoutInstance(
  { apps, instances, pods }: Registrations,
  waiting: ReadonlySet<V1Pod>,
  diagnose: Diagnose,
): AppFault[] {
  const missing = listMissingApps(apps, instances);
  const lasting = pods.filter((pod) => !isTerminating(pod) && !runsToCompletion(pod));
  const podsByApp = groupPodsByApp(missing, lasting);

  const deployed = [...podsByApp].flatMap(([app, ownPods]) => {
    if (ownPods.every(isWorker)) return describeWorkersOnly(app);

    const unexplained = ownPods.filter((pod) => !isWorker(pod) && !waiting.has(pod));
    const describe = (some: readonly V1Pod[]) =>
      `the application ${app.name} has no passing instance in ${formatPods(some)}`;
    return describeCauses(unexplained, diagnose, describe);
  });

  const absent = missing.filter((app) => !podsByApp.has(app));
  const byPlatform = Map.groupBy(absent, ({ namespace }) => namespace !== undefined);
  const teams = apps.filter((app) => isTeam(app) && !missing.includes(app));
  const inTeams = [...groupPodsByApp(teams, lasting)].flatMap(([app, ownPods]) => {
    const unexplained = listPodsOfMissingWorkloads(app, ownPods, instances).filter((pod) => !waiting.has(pod));
    const describe = (some: readonly V1Pod[]) =>
      `a workload of the application ${app.name} has no passing instance in ${formatPods(some)}`;
    return describeCauses(unexplained, diagnose, describe);
  });

  return [
    ...deployed,
    ...inTeams,
    ...[...byPlatform].flatMap(([isInKubernetes, some]) => describeAbsentApps(some, isInKubernetes)),
  ];
}

/** One service of a team says nothing about its others. Without a preset, a workload need not register at all. */
function listPodsOfMissingWorkloads(app: App, pods: readonly V1Pod[], instances: readonly Instance[]): V1Pod[] {
  const patterns = listServicePatterns(app);
  const own = instances.filter(({ service }) => matchesService(patterns, service));
  const isRegistered = matchPods(own);
  const isPassing = matchPods(own.filter((instance) => instance.isPassing));

  const workloads = Map.groupBy(
    pods.filter((pod) => !isWorker(pod)),
    getWorkloadKey,
  );
  return [...workloads.values()]
    .filter((replicas) => !replicas.some(isPassing) && (app.preset !== undefined || replicas.some(isRegistered)))
    .flat();
}

/** The workload that registers may have lost its label. A preset alone does not show that there is one. */
function describeWorkersOnly({ name, services }: App): AppFault[] {
  if (services.length === 0) return [];

  const message = `the application ${name} has no passing instance, and only workers have its token`;
  return [{ message, fix: `Connect the pods that register (${connectPage}). If none does, remove its \`services\`` }];
}

/** A new stack can have many, so they share a line. */
function describeAbsentApps(apps: readonly App[], isInKubernetes: boolean): AppFault[] {
  if (apps.length === 0) return [];

  const lack = `no passing instance${isInKubernetes ? ", and no long-running workload with their token" : ""}`;
  // A preset lets it register its name, also if it runs only as a CronJob.
  const presetStep = apps.some(({ preset }) => preset !== undefined) ? " and replace its `preset` with `kv.read`" : "";
  const repair = isInKubernetes
    ? `connect its pods (${connectPage}), or remove its \`services\`${presetStep} if it registers nothing`
    : `check its token and its log (${formatDocsPath("operations/vm-agents.md")})`;

  const message = `these applications have ${lack}: ${apps.map(({ name }) => name).join(", ")}`;
  return [{ message, fix: `If one is deployed, ${repair}. Otherwise deploy it, or remove it from consul:apps` }];
}

/** Returns a fault for each cause in each workload. */
function describeCauses(
  pods: readonly V1Pod[],
  diagnose: Diagnose,
  describe: (pods: readonly V1Pod[]) => string,
): AppFault[] {
  const diagnosed = pods.map((pod) => ({ pod, ...diagnose(pod) }));
  const groups = Map.groupBy(diagnosed, ({ pod, message }) => `${getWorkloadKey(pod)} ${message}`);

  return [...groups.values()].flatMap((group) => {
    const subject = describe(group.map(({ pod }) => pod));
    return group.slice(0, 1).map(({ pod, message, fix }) => ({
      message: `${subject}: ${message}`,
      fix: [fix, ...listReplacementSteps(pod)].join(". "),
    }));
  });
}

/** What else it takes for a corrected manifest to reach the pod. */
function listReplacementSteps(pod: V1Pod): string[] {
  const { kind } = getWorkload(pod.metadata);
  if (kind === "Pod") return ["If you change its manifest, recreate the pod"];
  if (kind !== "StatefulSet" || isPodReady(pod)) return [];

  return ["If you change the template, then delete each unready pod, because a StatefulSet's update waits for it"];
}

function formatPods(pods: readonly V1Pod[]): string {
  return `the ${pods.length === 1 ? "pod" : "pods"} ${pods.map(formatPod).join(", ")}`;
}
