// What the checks of ECS servers share.

import { Instance, listTaggedInstances } from "../../../../lib/alicloud/ecs-queries";
import { findVSwitch, VSwitch } from "../../../../lib/alicloud/vpc-queries";
import type { PlainSettings } from "../../../../settings";
import { fail, Finding, warn } from "../../../report/finding";
import { CloudCheck, Context, requireSettings } from "../context";
import { createBlockedError } from "../findings";
import type { EcsServers } from "../servers-stack";

type Node = EcsServers["nodes"][number];

/** One server, with the shared settings filled in. */
export interface Server extends Node {
  /** Such as servers.nodes[0]. */
  readonly path: string;
  readonly imageId: string;
  readonly instanceType: string;
  readonly systemDiskCategory: NonNullable<Node["systemDiskCategory"]>;
  /** Where each setting that a node can override is set. */
  readonly sources: Readonly<Record<"imageId" | "instanceType" | "systemDiskCategory", string>>;
}

export interface ServersContext extends Context {
  readonly shared: EcsServers;
  readonly servers: readonly Server[];
}

/** Defines a check that applies to stacks with ECS servers. */
export function defineServersCheck(
  id: string,
  run: (context: ServersContext) => Promise<Finding | Finding[]>,
  applies: (servers: EcsServers, settings: PlainSettings) => boolean = () => true,
): CloudCheck {
  return {
    id,
    blocks: ["servers"],
    applies: (settings) => settings.servers?.platform === "ecs" && applies(settings.servers, settings),
    run: (context) => run(withServers(context, context.settings.servers as EcsServers)),
  };
}

export function withServers(context: Context, shared: EcsServers): ServersContext {
  const servers = shared.nodes.map((node, i): Server => {
    const path = `servers.nodes[${i}]`;
    const getSource = (key: keyof Server["sources"], sharedPath: string) =>
      node[key] !== undefined || context.unusable.has(`${path}.${key}`) ? `${path}.${key}` : sharedPath;

    return {
      ...node,
      path,
      imageId: node.imageId ?? shared.imageId,
      instanceType: node.instanceType ?? shared.instanceType,
      systemDiskCategory: node.systemDiskCategory ?? shared.systemDisk.category,
      sources: {
        imageId: getSource("imageId", "servers.imageId"),
        instanceType: getSource("instanceType", "servers.instanceType"),
        systemDiskCategory: getSource("systemDiskCategory", "servers.systemDisk.category"),
      },
    };
  });
  return { ...context, shared, servers };
}

/** The server's instance, if it is deployed. It is identified as a rollout does: by VPC, tag and name. */
export async function findInstance(context: ServersContext, { name }: Server): Promise<Instance | undefined> {
  const { api, shared, settings, unusable } = context;
  // The program has yet to create the VPC.
  if (unusable.get("servers.vpcId") === "output") return undefined;

  requireSettings(context, "servers.vpcId", "datacenter");
  const instances = await listTaggedInstances(api, shared.vpcId, "consul-datacenter", settings.datacenter);
  return instances.find((instance) => instance.name === name);
}

/**
 * Reports something that prevents creating a server. That is only a warning if the server already exists.
 * @param isUnchanged whether an existing instance needs no change for which the problem matters
 */
export async function reportCreateProblem(
  context: ServersContext,
  server: Server,
  { message, fix }: { readonly message: string; readonly fix: string },
  isUnchanged: (instance: Instance) => boolean = () => true,
): Promise<Finding> {
  const instance = await findInstance(context, server);
  if (instance === undefined || !isUnchanged(instance)) return fail(message, fix);

  return warn(`${message}. Running servers are not affected, but a lost one could not be recreated`, fix);
}

/** @throws BlockedError if the vSwitch does not exist */
export async function getVSwitch(context: ServersContext, server: Server): Promise<VSwitch> {
  requireSettings(context, `${server.path}.vswitchId`);
  const vswitch = await findVSwitch(context.api, server.vswitchId);
  if (vswitch === undefined) throw createBlockedError("vswitch", `${server.vswitchId} does not exist`);
  return vswitch;
}

/** The disks of a server, as components/ecs/servers.ts requests them. */
export function getDisks({ systemDisk, dataDisk }: EcsServers, server: Server) {
  const performanceLevel = dataDisk.category === "cloud_essd" ? dataDisk.performanceLevel : undefined;
  return {
    systemDisk: { category: server.systemDiskCategory, size: systemDisk.size },
    dataDisk: { ...dataDisk, performanceLevel },
  };
}
