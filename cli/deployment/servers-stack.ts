import { PulumiError } from "../../lib/util/pulumi-cli";
import {
  getNameOfStack,
  getOrganizationOfStack,
  placeholderOrganization,
  shortenReference,
} from "../../lib/util/stack-reference";
import { projectDir } from "../project/paths";
import { declaresServers, hidesSettings, namesServers } from "../project/related-stacks";
import { listStackNames, readStackFile } from "../project/stack-file";
import { formatReference } from "./hints";
import { readConfigValues, runPulumi, toProgramConfig } from "./pulumi";
import { readStack, Stack } from "./stack";

/**
 * Returns the stack that manages the servers: the given stack, or the one in its `consul:serversStack`.
 * @throws if that stack belongs to another Pulumi project, or cannot be read
 */
export async function readServersStack(stack: Stack): Promise<Stack> {
  const { serversStack } = stack.settings;
  if (serversStack === undefined) return stack;

  // The Pulumi CLI reads a stack's config only from the directory of its project.
  const [, project] = serversStack.split("/");
  if (project !== stack.project) {
    throw new Error(
      `the servers are managed by ${serversStack}: run this command in the directory of the Pulumi project ` +
        `${project}, with --stack ${shortenReference(serversStack)}`,
    );
  }

  // If --component has selected the agents' ConsulCluster, that of the servers may have another name.
  const { component, requestedComponent } = stack;
  const options =
    requestedComponent === component ? { preferredComponent: component } : { component: requestedComponent };

  try {
    return await readStack(serversStack, options);
  } catch (cause) {
    const { message } = cause as Error;
    throw new Error(`cannot read ${serversStack}, which manages the servers of ${stack.name}: ${message}`, { cause });
  }
}

type Config = Readonly<Record<string, string>>;

export type OnUnreadable = (reference: string, error: unknown) => undefined;

export const rethrow: OnUnreadable = (_, error) => {
  throw error;
};

/** The settings that say whose agents a stack has, and what runs beside them. */
const agentSettings = ["consul:serversStack", "consul:agents", "consul:apps", "consul:logins"];

/**
 * Returns the deployed stacks of this project that name `servers` in `consul:serversStack`. They are in the organization
 * of `servers`: another one's stack of the same name has the same stack file, which therefore says nothing about it.
 * @param onUnreadable unless it throws, which is the default, a stack that cannot be read is left out
 */
export async function readAgentStacks(servers: Stack, onUnreadable: OnUnreadable = rethrow): Promise<Stack[]> {
  if (servers.settings.servers?.platform === "local") return [];

  const names = await selectAgentStacks(servers, listStackNames(), onUnreadable);
  if (names.length === 0) return [];

  const deployed = await listDeployedStacks(servers);
  const references = names.filter((name) => deployed.includes(name)).map((name) => getSibling(servers, name));
  const stacks = await Promise.all(
    references.map((reference) => readStack(reference).catch((error: unknown) => onUnreadable(reference, error))),
  );
  return stacks.filter((stack) => stack !== undefined);
}

/** The names of the stacks that have resources, in the project and the organization of `servers`. */
export async function listDeployedStacks(servers: Stack): Promise<string[]> {
  const organization = getOrganizationOfStack(formatReference(servers));
  const json = await runPulumi("stack", "ls", "--json", ...(organization ? ["--organization", organization] : []));
  const listed = JSON.parse(json) as { name: string; resourceCount?: number }[];
  return listed.filter(({ resourceCount = 0 }) => resourceCount > 0).map(({ name }) => getNameOfStack(name));
}

/**
 * Returns those of the stack files whose stack names `servers` in `consul:serversStack`.
 * @param onUnreadable called if a file is invalid, or if it depends on Pulumi to tell and Pulumi fails
 */
export async function selectAgentStacks(
  servers: Stack,
  names: readonly string[],
  onUnreadable: OnUnreadable = rethrow,
): Promise<string[]> {
  const otherNames = names.filter((name) => name !== servers.name);
  const configs = await Promise.all(
    otherNames.map((name) =>
      readAgentsConfig(servers, name).catch((error: unknown) => onUnreadable(getSibling(servers, name), error)),
    ),
  );

  return otherNames.filter((_, index) => namesServers(configs[index] ?? {}, getQualifiedName(servers)));
}

/** Runs Pulumi only if the stack file leaves open what matters. Empty if the stack does not exist. */
async function readAgentsConfig(servers: Stack, name: string): Promise<Config> {
  const file = readStackFile(name);
  const { config } = file;
  // A program of the user's own has its settings in code, so its other stacks need not be readable.
  if (servers.component !== undefined) return config;

  const hasOtherServers = declaresServers(config) && !namesServers(config, getQualifiedName(servers));
  if (hasOtherServers || !hidesSettings(file, agentSettings)) return config;

  const reference = getSibling(servers, name);
  try {
    return toProgramConfig(await readConfigValues(reference, { cwd: projectDir }));
  } catch (cause) {
    if (cause instanceof PulumiError && cause.isUnknownStack) return {};

    const problem = `cannot read the settings of ${reference}, which may have agents of ${servers.name}`;
    throw new Error(`${problem}: ${(cause as Error).message}`, { cause });
  }
}

/** The stack as `consul:serversStack` names it. */
export function getQualifiedName(stack: Stack): string {
  const organization = getOrganizationOfStack(formatReference(stack)) ?? placeholderOrganization;
  return `${organization}/${stack.project}/${stack.name}`;
}

/** The reference of another stack in the same project and organization. */
export function getSibling(stack: Stack, name: string): string {
  const organization = getOrganizationOfStack(formatReference(stack));
  return organization === undefined ? name : `${organization}/${name}`;
}
