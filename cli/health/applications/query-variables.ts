import { hasStatus, KubernetesApi } from "../../../lib/kubernetes/api";
import { mapConcurrently } from "../../../lib/util/collections";
import type { PlainSettings } from "../../../settings";
import type { Registrations } from "./catalog";
import { listEndpoints } from "./endpoints";
import { findMisdirectedPods, listNeededConfigMaps, listUnprovenClients } from "./misdirected-pods";

const concurrentRequests = 8;

/** Names the pods whose variables lead away from Consul, and what could not be checked. Reads each ConfigMap once. */
export async function queryVariables(
  api: KubernetesApi,
  settings: PlainSettings,
  registrations: Pick<Registrations, "consulNamespace" | "apps" | "instances" | "pods">,
): Promise<string[]> {
  const clients = listUnprovenClients(
    registrations,
    settings.logins?.namespaces.map(({ namespace }) => namespace) ?? [],
  );
  const configMaps = new Map<string, Record<string, string>>();
  const errors: string[] = [];

  await mapConcurrently([...new Set(clients.flatMap(listNeededConfigMaps))], concurrentRequests, async (key) => {
    try {
      const { body } = await api("GET", `/api/v1/namespaces/${key.replace("/", "/configmaps/")}`);
      configMaps.set(key, (JSON.parse(body) as { data?: Record<string, string> }).data ?? {});
    } catch (error) {
      if (hasStatus(error, 404)) configMaps.set(key, {});
      else if (hasStatus(error, 403)) errors.push(`cannot check the variables of every pod: ${error.message}`);
      else throw error;
    }
  });

  const targets = { consulNamespace: registrations.consulNamespace, endpoints: listEndpoints(settings) };
  return [...findMisdirectedPods(clients, configMaps, targets), ...errors.slice(0, 1)];
}
