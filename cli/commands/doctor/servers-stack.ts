// The servers that a stack's agents join, which an agent stack finds in the settings of another stack.

import { formatUpCommand } from "../../../lib/util/hints";
import { getNameOfStack, shortenReference } from "../../../lib/util/stack-reference";
import type { PlainSettings } from "../../../settings";
import { readDeployedCluster } from "../../deployment/stack";
import { projectDir } from "../../project/paths";
import { isInProject } from "../../project/related-stacks";
import { requireSettings } from "./context";
import { BlockedError } from "./findings";
import { selectProgram } from "./program-target";
import { readStackConfig } from "./stack-config";
import { readStackFileTarget } from "./stack-file-target";
import type { PlannedStack } from "./target";

type Stack = Partial<Pick<PlannedStack, "settings" | "unusable" | "directory">>;

export type EcsServers = Extract<NonNullable<PlainSettings["servers"]>, { platform: "ecs" }>;

export interface ServersStack {
  readonly settings: PlainSettings;
  readonly servers: EcsServers;
}

/**
 * Returns the settings of this stack, or of its `serversStack`. Undefined unless the servers are on ECS.
 * @param paths the settings whose real values the caller needs
 * @throws BlockedError if they cannot be read
 */
export async function readEcsServers(stack: Stack, ...paths: string[]): Promise<ServersStack | undefined> {
  const serversStack = stack.settings?.serversStack;
  if (serversStack === undefined) return getEcsServers(stack, paths);

  try {
    return getEcsServers(await readOtherStack(serversStack, stack.directory ?? projectDir), paths);
  } catch (error) {
    throw new BlockedError(
      `cannot read the settings of ${serversStack}: ${(error as Error).message}`,
      "Check that its consul:servers.allowedCidrs covers every node in `kubectl get nodes -o wide`, and that all nodes " +
        "admit TCP and UDP 8301 from the servers and from each other. Then skip this check.",
    );
  }
}

/** Where to change a setting of the servers, for the end of a fix. Empty if that is the stack itself. */
export function formatServersPlace({ serversStack }: PlainSettings): string {
  return serversStack === undefined ? "" : ` in ${serversStack}, and update that stack first`;
}

export function formatServersUpdate({ serversStack = "" }: PlainSettings): string {
  return formatUpCommand(shortenReference(serversStack));
}

async function readOtherStack(reference: string, directory: string): Promise<Stack> {
  if (!isInProject(reference, directory)) throw new Error("it belongs to another Pulumi project");

  // A user's program runs once in a process, and has already run for the agents.
  if (selectProgram(directory, getNameOfStack(reference)) !== undefined) return readDeployedCluster(reference);

  return readStackFileTarget(await readStackConfig(reference, directory));
}

function getEcsServers({ settings, unusable }: Stack, paths: readonly string[]): ServersStack | undefined {
  if (settings === undefined) throw new Error("they are invalid or encrypted");
  if (unusable) requireSettings({ unusable }, ...paths);

  return settings.servers?.platform === "ecs" ? { settings, servers: settings.servers } : undefined;
}
