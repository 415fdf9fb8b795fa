// The workloads beside the agents. Consul does not know them, so their health comes from Kubernetes.

import { createDeployment, Deployment } from "../../deployment/deployment";
import { readAgentStacks } from "../../deployment/servers-stack";
import type { Stack } from "../../deployment/stack";

export interface AddOnHealth {
  readonly problems: readonly string[];
  /** What needs no repair yet, such as an unfinished rollout. */
  readonly toDo: readonly string[];
}

export function mergeHealth(results: readonly AddOnHealth[]): AddOnHealth {
  return {
    problems: results.flatMap(({ problems }) => problems),
    toDo: results.flatMap(({ toDo }) => toDo),
  };
}

const addOnNames = { cache: "caches", controller: "controllers", injection: "admission policies" };

/**
 * Checks an add-on of each stack whose agents join the servers. Never rejects.
 * @param block its key in `consul:agents`
 */
export async function queryAgentStacks(
  servers: Deployment,
  block: keyof typeof addOnNames,
  query: (deployment: Deployment) => Promise<AddOnHealth>,
): Promise<AddOnHealth> {
  const hasBlock = (config: Readonly<Record<string, string>>): boolean =>
    block in (JSON.parse(config["consul:agents"] ?? "{}") as object);

  const queryStack = async (stack: Stack): Promise<AddOnHealth> => {
    const { problems, toDo } = await query(createDeployment(stack, servers.options));
    const addName = (message: string): string => `stack ${stack.name}: ${message}`;
    return { problems: problems.map(addName), toDo: toDo.map(addName) };
  };

  try {
    return mergeHealth(await Promise.all((await readAgentStacks(servers, hasBlock)).map(queryStack)));
  } catch (error) {
    return {
      problems: [],
      toDo: [`cannot check the ${addOnNames[block]} of agent stacks: ${(error as Error).message}`],
    };
  }
}
