import type { V1Pod } from "@kubernetes/client-node";
import { ConsulClient, getAll } from "../../lib/consul/api/client";
import { reservedServices } from "../../lib/consul/acl/logins";
import { connectToApi } from "../../lib/kubernetes/api";
import { KubernetesObject, ObjectCache } from "../../lib/kubernetes/object-cache";
import { listFollowedNamespaces } from "../../settings/controller";
import { listInjectedApps } from "../../settings/injection";
import { createDeployment, Deployment } from "../deployment/deployment";
import { readAgentStacks } from "../deployment/servers-stack";
import type { Instance } from "./catalog";
import { queryVariables } from "./query-variables";
import { findWrongRegistrations } from "./registrations";

const maxListed = 25;

/**
 * Compares the catalog with the pods of a stack, and of the stacks whose agents join its servers. Never rejects.
 * @returns each difference, and what could not be checked
 */
export async function queryRegistrations(deployment: Deployment, servers: Deployment): Promise<string[]> {
  const describeFailure = (error: unknown) => [`cannot compare the catalog with the pods: ${(error as Error).message}`];
  const messages = await compare(deployment, servers).catch(describeFailure);

  try {
    const hasApps = (config: object): boolean => "consul:apps" in config || "consul:logins" in config;
    for (const stack of await readAgentStacks(deployment, hasApps)) {
      const found = await compare(createDeployment(stack, deployment.options), servers).catch(describeFailure);
      messages.push(...found.map((message) => `stack ${stack.name}: ${message}`));
    }
  } catch (error) {
    messages.push(...describeFailure(error));
  }

  if (messages.length <= maxListed) return messages;
  return [...messages.slice(0, maxListed), `${messages.length - maxListed} more registrations differ from their pods`];
}

async function compare({ name, settings, kubernetes }: Deployment, servers: Deployment): Promise<string[]> {
  const { agents, apps = [], logins } = settings;
  if (agents?.platform !== "kubernetes" || (apps.length === 0 && logins === undefined)) return [];

  const services = await listServices(servers.consul);
  const expectsPods = logins !== undefined || apps.some(({ namespace }) => namespace !== undefined);
  if (services.length === 0 && !expectsPods) return [];

  const cluster = await kubernetes();
  const api = await connectToApi(cluster);
  const podCache = new ObjectCache<V1Pod & KubernetesObject>(api, "/api/v1/pods");
  const pods = await podCache.poll();
  const instances = await listInstances(servers.consul, services);

  const followed = listFollowedNamespaces(settings);
  const injected = listInjectedApps(settings);
  const registrations = { stackName: name, consulNamespace: cluster.namespace, apps, followed, injected, instances };
  const misdirected = await queryVariables(api, settings, { ...registrations, pods });
  const suspected = findWrongRegistrations({ ...registrations, pods });
  if (suspected.length === 0) return misdirected;

  // Leaves out the pods that started or stopped while the catalog was read.
  const confirmed = new Set(findWrongRegistrations({ ...registrations, pods: await podCache.poll() }));
  return [...misdirected, ...suspected.filter((message) => confirmed.has(message))];
}

async function listServices(consul: ConsulClient): Promise<string[]> {
  const [catalog = {}] = await getAll<object>(consul.send, ["catalog/services"]);
  return Object.keys(catalog).filter((service) => !reservedServices.includes(service));
}

export async function listInstances(consul: ConsulClient, services: readonly string[]): Promise<Instance[]> {
  if (services.length === 0) return [];

  const output = await consul.runScript("diagnostics/instances.sh", services.map(encodeURIComponent));
  const instances = new Map<string, Instance>();

  for (const line of output.split("\n").filter(Boolean)) {
    const cells = line.split("\t").map((cell) => JSON.parse(`"${cell}"`) as string);
    const [state, nodeAddress = "", service = "", id = "", address = "", port, checks] = cells;
    instances.set(`${nodeAddress} ${id}`, {
      nodeAddress,
      service,
      id,
      address,
      port: Number(port),
      isPassing: state === "passing",
      hasOnlySpringHeartbeat: checks === "heartbeat",
    });
  }
  return [...instances.values()];
}
