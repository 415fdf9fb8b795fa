import { getAll } from "../../../lib/consul/api/client";
import type { Peering } from "../../../lib/peering/model";
import { retryTransient } from "../../../lib/consul/api/retry";
import { Pending, poll } from "../../../lib/util/poll";
import type { Side, Sides } from "./sides";

interface Instance {
  readonly Node: { readonly Node: string };
  readonly Service: { readonly ID: string; readonly Kind?: string; readonly Address: string; readonly Port: number };
}

const comparisons = 3;
const comparisonIntervalMs = 2_000;

export function readPeering({ send, peer }: Side): Promise<Peering | undefined> {
  return retryTransient(async () => (await getAll<Peering>(send, [`peering/${peer.name}`]))[0]);
}

/**
 * The exported services whose healthy instances differ between the clusters. A restore can cause this while both sides
 * report ACTIVE. A difference counts only if it lasts, because replication takes a moment.
 */
export async function findStaleServices({ acceptor, dialer }: Sides, signal: AbortSignal): Promise<string[]> {
  const compareBoth = async (): Promise<string[]> => {
    const differences = await Promise.all([compareServices(acceptor, dialer), compareServices(dialer, acceptor)]);
    return differences.flat();
  };

  let stale: string[] | undefined;
  const check = async (): Promise<string[] | Pending> => {
    const current = await retryTransient(compareBoth, signal);
    stale = (stale ?? current).filter((service) => current.includes(service));
    return stale.length === 0 ? stale : new Pending("the clusters differ");
  };

  return poll(check, {
    timeoutMs: Infinity,
    maxAttempts: comparisons,
    intervalMs: comparisonIntervalMs,
    signal,
    onTimeout: () => stale ?? [],
  });
}

async function compareServices(exporter: Side, importer: Side): Promise<string[]> {
  const names = await listExportedServices(exporter);
  const paths = names.map((name) => `health/service/${encodeURIComponent(name)}?passing`);
  const importedPaths = paths.map((path) => `${path}&peer=${importer.peer.name}`);

  const [exported, imported] = await Promise.all([
    getAll<Instance[]>(exporter.send, paths),
    getAll<Instance[]>(importer.send, importedPaths),
  ]);
  return names
    .filter((_, i) => formatInstances(exported[i]) !== formatInstances(imported[i]))
    .map((name) => `${name} from ${exporter.deployment.name}`);
}

async function listExportedServices({ send, peer }: Side): Promise<readonly string[]> {
  if (!peer.exportedServices.includes("*")) return peer.exportedServices;

  const [catalog = {}] = await getAll<Record<string, unknown>>(send, ["catalog/services"]);
  return Object.keys(catalog).filter((name) => name !== "consul");
}

/** Proxies and gateways have a `Kind`, and are not replicated as they are. */
function formatInstances(instances: readonly Instance[] = []): string {
  return instances
    .filter(({ Service }) => !Service.Kind)
    .map(({ Node, Service }) => JSON.stringify([Node.Node, Service.ID, Service.Address, Service.Port]))
    .sort()
    .join();
}
