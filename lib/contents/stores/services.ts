// Reads external services (those on catalog nodes without a Consul agent), and turns plan steps (one change each) into
// register and deregister requests.

import { getAll, parseResponse, Request, Send } from "../../consul/api/client";
import {
  agentChecksPath,
  CatalogNode,
  deregister,
  readNodes,
  register,
  toNodeFields,
} from "../../consul/kinds/catalog";
import { DeclaredItem, ItemRef, LiveItem, omit, splitName } from "../../consul/kinds/model";
import { stripGenerated } from "../../consul/kinds/normalize";
import { agentCheckId, Check, checksOf, nodeOf } from "../../consul/kinds/registration";
import type { Step } from "../step";
import type { Store } from "./store";

export const serviceStore: Store = {
  read: async (send, items) => {
    const nodes = await readNodes(
      send,
      items.map(({ name }) => splitName(name)[0]),
    );
    return nodes.flatMap(toLiveItems);
  },
  writes: (steps, declared) => {
    const services = declared.filter(({ kind }) => kind === "services");
    return steps.flatMap((step) =>
      [toRequest(step), ...removeObsoleteChecks(step, services)].map((request) => ({ steps: [step], request })),
    );
  },
};

/** Such a node is read as a service with an empty ID, so that it is neither overwritten nor left out unnoticed. */
export function isNodeWithoutService({ kind, name }: ItemRef): boolean {
  return kind === "services" && splitName(name)[1] === "";
}

/** Lists the services of nodes that have no Consul agent, and such nodes without a service. */
export async function listServices(send: Send): Promise<LiveItem[]> {
  const [nodes = [], checks = []] = await getAll<{ Node: string }[]>(send, ["catalog/nodes", agentChecksPath]);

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

/** For each service of a node, the registration that would recreate it. */
function toLiveItems({ node, services, checks }: CatalogNode): LiveItem[] {
  return (services.length > 0 ? services : [{ ID: "" }]).map((Service) => {
    const Checks = checks
      .filter(({ ServiceID }) => !ServiceID || ServiceID === Service.ID)
      .map((check) => omit(check, "ServiceName", "ServiceTags", "Type", "Output"));
    const value = { ...toNodeFields(node), Service, Checks };
    const item = { kind: "services", name: `${String(node.Node)}/${String(Service.ID)}`, value } as const;
    return { ...item, value: stripGenerated(item) };
  });
}

function toRequest({ name, declared, live }: Step): Request {
  const [Node, ServiceID] = splitName(live?.name ?? name);
  if (!declared) return deregister({ Node, ServiceID });

  // Consul's own example has both: its Datacenter is not this one, and only Consul Enterprise accepts its Namespace.
  return register(omit(stripGenerated(declared), "Datacenter"));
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
