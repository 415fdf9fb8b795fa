// Reads external services (those on catalog nodes without a Consul agent), and turns plan steps (one change each) into
// register and deregister requests.

import { getAll, parseResponse, Request, Send } from "../../consul/client";
import { DeclaredItem, Json, LiveItem, omit, splitName } from "../model";
import { stripGenerated } from "../normalize";
import { agentCheckId, Check, checksOf, nodeOf } from "../registration";
import type { Step } from "../step";
import type { Store } from "./store";

export interface CatalogNode {
  readonly node: Json;
  readonly services: readonly Json[];
  readonly checks: readonly Json[];
}

export const serviceStore: Store = {
  read: async (send, items) => {
    const nodes = await readNodes(
      send,
      items.map(({ name }) => splitName(name)[0]),
    );
    // A node without services is returned as a service with an empty ID, so that it is not overwritten unnoticed.
    return nodes.flatMap((node) => toLiveItems(node.services.length > 0 ? node : { ...node, services: [{ ID: "" }] }));
  },
  writes: (steps, declared) => {
    const services = declared.filter(({ kind }) => kind === "services");
    return steps.flatMap((step) =>
      [toRequest(step), ...removeObsoleteChecks(step, services)].map((request) => ({ steps: [step], request })),
    );
  },
};

/** Lists the services of nodes that have no Consul agent. */
export async function listServices(send: Send): Promise<LiveItem[]> {
  const filter = encodeURIComponent(`CheckID == "${agentCheckId}"`);
  const [nodes = [], checks = []] = await getAll<{ Node: string }[]>(send, [
    "catalog/nodes",
    `health/state/any?filter=${filter}`,
  ]);

  const agents = new Set(checks.map(({ Node }) => Node));
  const external = nodes.map(({ Node }) => Node).filter((name) => !agents.has(name));
  return (await readNodes(send, external)).flatMap(toLiveItems);
}

/** Deregisters those of the nodes that have no service and no agent. It reads them again, after all other writes. */
export async function removeEmptyNodes(send: Send, names: readonly string[]): Promise<void> {
  const empty = (await readNodes(send, names)).filter(
    ({ services, checks }) => services.length === 0 && !checks.some(({ CheckID }) => CheckID === agentCheckId),
  );
  const responses = await send(empty.map(({ node }) => deregister({ Node: node.Node })));
  responses.forEach(parseResponse);
}

export async function readNodes(send: Send, names: readonly string[]): Promise<CatalogNode[]> {
  const encoded = [...new Set(names)].map(encodeURIComponent);
  const results = await getAll(
    send,
    encoded.flatMap((name) => [`catalog/node/${name}`, `health/node/${name}`]),
  );

  return encoded.flatMap((name, i) => {
    const catalog = results[2 * i] as { Node: Json; Services: Record<string, Json> | null } | undefined;
    const checks = (results[2 * i + 1] ?? []) as Json[];

    // If no node has the name, Consul tries it as the prefix of a node ID, so "db" can return an unrelated node.
    if (!catalog || String(catalog.Node.Node).toLowerCase() !== decodeURIComponent(name).toLowerCase()) return [];
    return [{ node: catalog.Node, services: Object.values(catalog.Services ?? {}), checks }];
  });
}

/** For each service of a node, the registration that would recreate it. */
function toLiveItems({ node, services, checks }: CatalogNode): LiveItem[] {
  const { Node, ID, Address, Meta: NodeMeta, TaggedAddresses, Locality } = node;

  return services.map((Service) => {
    const Checks = checks
      .filter(({ ServiceID }) => !ServiceID || ServiceID === Service.ID)
      .map((check) => omit(check, "ServiceName", "ServiceTags", "Type", "Output"));
    const value = { Node, ID, Address, NodeMeta, TaggedAddresses, Locality, Service, Checks };
    const item = { kind: "services", name: `${String(Node)}/${String(Service.ID)}`, value } as const;
    return { ...item, value: stripGenerated(item) };
  });
}

function toRequest({ name, declared, live }: Step): Request {
  const [Node, ServiceID] = splitName(live?.name ?? name);
  if (!declared) return deregister({ Node, ServiceID });
  return { method: "PUT", path: "catalog/register", body: JSON.stringify(declared.value) };
}

/** Registering never removes a check. Checks that another service declares, or someone else put on the node, stay. */
function removeObsoleteChecks(step: Step, services: readonly DeclaredItem[]): Request[] {
  const onNode = services.filter((service) => nodeOf(service) === nodeOf(step));
  const wanted = new Set(onNode.flatMap(({ value }) => checksOf(value)).map(({ CheckID }) => CheckID.toLowerCase()));

  // Deregistering a service removes its own checks, so those need a request only if the service stays.
  const isRemovable = ({ CheckID, ServiceID }: Check): boolean =>
    Boolean(ServiceID ? step.declared : step.record?.nodeChecks?.includes(CheckID));

  return checksOf(step.live?.value)
    .filter(({ CheckID }) => !wanted.has(CheckID.toLowerCase()))
    .filter(isRemovable)
    .map(({ CheckID }) => deregister({ Node: splitName(step.name)[0], CheckID }));
}

function deregister(body: Json): Request {
  return { method: "PUT", path: "catalog/deregister", body: JSON.stringify(body) };
}
