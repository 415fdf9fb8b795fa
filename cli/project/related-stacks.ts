// What the stack files of a project say about each other. It opens no ESC environment and decrypts nothing: if
// `hidesSettings` is true, a caller must query Pulumi, or report that it cannot tell.

import { getNameOfStack } from "../../lib/util/stack-reference";
import { projectDir } from "./paths";
import { listStackNames, parseConfigValue, readProject, readStackFile, StackFile } from "./stack-file";

type Config = StackFile["config"];

/** Collects something from every stack file. An invalid one cannot be deployed, and must not block another stack. */
export function readEachStack<T>(read: (stack: string, file: StackFile) => T | T[], directory = projectDir): T[] {
  return listStackNames(directory).flatMap((stack) => {
    try {
      return read(stack, readStackFile(stack, directory));
    } catch {
      return [];
    }
  });
}

/** @param serversStack a fully qualified name. The project may have an unrelated stack with the same last part */
export function isInProject(serversStack: string, directory = projectDir): boolean {
  return serversStack.split("/")[1] === readProject(directory).name;
}

/** Whether an agent stack names these servers. Only the organization is case-insensitive. */
export function namesServers(config: Config, serversStack: string): boolean {
  const normalize = (reference: string): string => reference.replace(/^[^/]*/, (name) => name.toLowerCase());
  return normalize(config["consul:serversStack"] ?? "") === normalize(serversStack);
}

/** Whether a stack manages these servers, or has agents of them. */
export function sharesServers(stack: string, config: Config, serversStack: string, directory = projectDir): boolean {
  const managesThem = stack === getNameOfStack(serversStack) && isInProject(serversStack, directory);
  return managesThem || namesServers(config, serversStack);
}

/** False if only an ESC environment or an encrypted value can say which servers a stack has. */
export function declaresServers(config: Config): boolean {
  return "consul:servers" in config || "consul:serversStack" in config;
}

/** Whether only Pulumi can read one of these top-level settings, such as `consul:agents`. */
export function hidesSettings({ unresolved }: StackFile, keys: readonly string[]): boolean {
  return unresolved.some((path) => path === "environment" || keys.includes(path));
}

/** The stacks that may have servers, and settings in Pulumi ESC. Their files do not show all that they create. */
export function listServerStacksWithEsc(directory = projectDir): string[] {
  return readEachStack(
    (stack, { config, unresolved }) =>
      unresolved.includes("environment") && !("consul:serversStack" in config) ? [stack] : [],
    directory,
  );
}

/** The ECS servers of a stack file. They may not exist yet, so the cloud cannot report their addresses. */
export interface DeclaredServers {
  readonly stack: string;
  readonly datacenter: string;
  readonly addresses: readonly unknown[];
  /** The two lists of `allowedCidrs`. */
  readonly allowLists: readonly (readonly string[])[];
}

/** A part of `consul:servers`, which is not validated. */
export interface ServersBlock {
  readonly platform?: string;
  readonly vpcId?: string;
  readonly nodes?: readonly { readonly address?: unknown }[];
  readonly allowedCidrs?: { readonly nodes?: readonly string[]; readonly api?: readonly string[] };
  readonly nodeSecurityGroupId?: string;
}

export function getServersBlock(config: Config): ServersBlock | undefined {
  return parseConfigValue(config, "consul:servers") as ServersBlock | undefined;
}

export function findServersInVpc(vpcId: string): DeclaredServers[] {
  return readEachStack((stack, { config }) => {
    const servers = getServersBlock(config);
    if (servers?.vpcId !== vpcId) return [];

    const addresses = servers.nodes?.map(({ address }) => address) ?? [];
    const { nodes = [], api = [] } = servers.allowedCidrs ?? {};
    const allowLists = [nodes.map(String), api.map(String)];
    return [{ stack, datacenter: config["consul:datacenter"] ?? "dc1", addresses, allowLists }];
  });
}

export interface DeclaredAgents {
  readonly stack: string;
  readonly ackClusterId: string | undefined;
  /** Set only for an agent stack. */
  readonly nodeSecurityGroupId: string | undefined;
}

export function getDeclaredAgents(stack: string, config: Config): DeclaredAgents | undefined {
  if (!("consul:agents" in config)) return undefined;

  const readBlock = (key: string) => parseConfigValue(config, key) as Partial<Record<string, string>> | undefined;
  return {
    stack,
    ackClusterId: readBlock("consul:cluster")?.ackClusterId,
    nodeSecurityGroupId: "consul:serversStack" in config ? readBlock("consul:agents")?.nodeSecurityGroupId : undefined,
  };
}

export function listDeclaredAgents(): DeclaredAgents[] {
  return readEachStack((stack, { config }) => getDeclaredAgents(stack, config) ?? []);
}

/**
 * ECS stores identical rules only once, so two agent stacks must not add theirs to one security group, unless the server
 * stack has rules there too. Those have another priority.
 * @param getServersGroupId called only if it decides
 * @returns the problem, or undefined if there is none
 */
export async function describeSharedRules(
  groupId: string | undefined,
  others: readonly DeclaredAgents[],
  getServersGroupId: () => Promise<string | undefined> | string | undefined,
): Promise<string | undefined> {
  const other = others.find(({ nodeSecurityGroupId }) => nodeSecurityGroupId === groupId);
  if (groupId === undefined || other === undefined || (await getServersGroupId()) === groupId) return undefined;

  return `the stack ${other.stack} adds the same rules to ${groupId}, so the removal of either stack would close it to the servers`;
}
