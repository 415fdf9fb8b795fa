// Compares the service instances in the catalog with the pods in Kubernetes. Pure.

import type { V1Pod } from "@kubernetes/client-node";
import { isIP } from "net";
import { listAppServices, listWritableServices } from "../../lib/consul/acl/applications";
import { shellQuote } from "../../lib/consul/commands";
import { matchesService } from "../../lib/controller/runtime/config";
import { hasPodEnded, isPodReady } from "../../lib/kubernetes/pod";
import { groupBy } from "../../lib/util/collections";
import { escapeControlCharacters } from "../../lib/util/escape";
import { getAppSecretName } from "../../lib/update/resource-names";
import { findMissingGates, findUnfollowedGates, findUnnoticedHangs, listRegisteredPods } from "./app-pods";
import type { App, Registrations } from "./catalog";
import { findUnconnectedPods, isWorker } from "./labelled-pods";
import { formatPod, getOwner, hasComponent, indexByAddress, listAddresses, listPodSecrets } from "./pods";

/** An application whose token some pod has. */
interface RunningApp extends App {
  readonly pods: ReadonlySet<V1Pod>;
  /** The services in the catalog that it can register. */
  readonly ownServices: ReadonlySet<string>;
}

/** Describes each difference, with the command that fixes it. */
export function findWrongRegistrations(all: Registrations): string[] {
  // A finished pod still shows the address that it has released.
  const pods = all.pods.filter((pod) => !hasPodEnded(pod));
  const current = { ...all, pods };
  const apps = listRunningApps(current);
  const registered = listRegisteredPods(current);

  const messages = [
    ...findUnconnectedPods(current),
    ...findInstancesWithoutPod(apps, current),
    ...apps.flatMap((app) => findUnregisteredPods(app, current)),
    ...findUnfollowedGates(current),
    ...findUnnoticedHangs(current, registered),
    ...findMissingGates(current, registered),
  ];
  return messages.map((message) => escapeControlCharacters(message, ""));
}

function listRunningApps({ apps, instances, pods }: Registrations): RunningApp[] {
  const services = [...new Set(instances.map(({ service }) => service))];
  const uses = pods.flatMap((pod) => listPodSecrets(pod).map((secret) => ({ pod, secret })));
  const usesBySecret = groupBy(uses, ({ pod, secret }) => `${pod.metadata?.namespace}/${secret}`);

  return apps.flatMap((app) => {
    const ownPods = usesBySecret.get(`${app.namespace}/${getAppSecretName(app.name)}`)?.map(({ pod }) => pod);
    if (ownPods === undefined) return [];

    const patterns = listWritableServices({ ...app, services: listAppServices(app) });
    const ownServices = new Set(services.filter((service) => matchesService(patterns, service)));
    return { ...app, pods: new Set(ownPods), ownServices };
  });
}

function findInstancesWithoutPod(
  apps: readonly RunningApp[],
  { stackName, consulNamespace, instances, pods }: Registrations,
): string[] {
  const podsByAddress = indexByAddress(pods);
  const agents = indexByAddress(
    pods.filter((pod) => pod.metadata?.namespace === consulNamespace && hasComponent(pod, "agent")),
  );

  return instances.flatMap(({ nodeAddress, service, id, address, isPassing }) => {
    const agent = agents.get(nodeAddress);
    const hasPodAddress = isIP(address) !== 0 && !address.startsWith("127.") && !agents.has(address);
    if (!isPassing || agent === undefined || !hasPodAddress) return [];

    const pod = podsByAddress.get(address);
    const owners = apps.filter((app) => app.ownServices.has(service));
    if (pod !== undefined && (owners.length === 0 || owners.some((app) => app.pods.has(pod)))) return [];

    const cause = pod ? `belongs to the pod ${formatPod(pod)}, which lacks its token` : "belongs to no pod";
    const command = `${buildTokenCommand(owners[0], stackName)} | ${buildDeregisterCommand(agent, id)}`;
    return [`the instance ${id} of ${service} is passing, but ${address} ${cause}. If it is gone, run \`${command}\``];
  });
}

function findUnregisteredPods(app: RunningApp, { instances }: Registrations): string[] {
  const ownInstances = instances.filter(({ service }) => app.ownServices.has(service));
  // An instance can also have its node's address, or a name that starts with its pod's.
  const hosts = new Set(
    ownInstances.flatMap(({ address, nodeAddress }) => [address || nodeAddress, address.split(".")[0]]),
  );
  const isRegistered = (pod: V1Pod): boolean =>
    [...listAddresses(pod), pod.status?.hostIP, pod.metadata?.name].some((host) => hosts.has(host));

  const ownPods = [...app.pods].filter((pod) => !isWorker(pod));
  const registering = new Set(ownPods.filter(isRegistered).flatMap((pod) => getOwner(pod)?.uid ?? []));
  const shouldRegister = (pod: V1Pod): boolean => app.preset === "spring" || registering.has(getOwner(pod)?.uid ?? "");

  return ownPods
    .filter((pod) => isPodReady(pod) && shouldRegister(pod) && !isRegistered(pod))
    .map((pod) => {
      const command = `kubectl -n ${app.namespace} delete pod ${pod.metadata?.name}`;
      const fix = getOwner(pod) ? `run \`${command}\`` : "recreate it";
      return `the pod ${formatPod(pod)} is ready, but not registered. If it should be, ${fix}`;
    });
}

function buildTokenCommand(app: App | undefined, stackName: string): string {
  if (app === undefined) return `pulumi stack output managementToken --show-secrets --stack ${stackName}`;
  return `kubectl -n ${app.namespace} get secret ${getAppSecretName(app.name)} -o jsonpath='{.data.token}' | base64 -d`;
}

/** An agent would undo a deregistration in the catalog. The token is read from standard input. */
function buildDeregisterCommand({ metadata }: V1Pod, id: string): string {
  const script = 'CONSUL_HTTP_TOKEN=$(cat) consul services deregister -id "$1"';
  return `kubectl -n ${metadata?.namespace} exec -i ${metadata?.name} -c consul -- sh -c '${script}' sh ${shellQuote(id)}`;
}
