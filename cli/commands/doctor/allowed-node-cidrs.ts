import { readDeployedCluster } from "../../deployment/stack";
import { projectDir } from "../../project/paths";
import { readProject } from "../../project/stack-file";
import { requireSettings } from "./context";
import { BlockedError } from "./findings";
import { selectProgram } from "./program-target";
import { readStackConfig } from "./stack-config";
import { readStackFileTarget } from "./stack-file-target";
import type { PlannedStack } from "./target";

type Stack = Partial<Pick<PlannedStack, "settings" | "unusable" | "directory">>;

const setting = "servers.allowedCidrs.nodes";

/**
 * Returns `servers.allowedCidrs.nodes` of this stack, or of its `serversStack`. Undefined unless the servers are on ECS.
 * @throws BlockedError if it cannot be read
 */
export async function readAllowedNodeCidrs(stack: Stack): Promise<readonly string[] | undefined> {
  const serversStack = stack.settings?.serversStack;
  if (serversStack === undefined) return getAllowedNodeCidrs(stack);

  try {
    return getAllowedNodeCidrs(await readServersStack(serversStack, stack.directory ?? projectDir));
  } catch (error) {
    throw new BlockedError(
      `cannot read the settings of ${serversStack}: ${(error as Error).message}`,
      `Check that its consul:${setting} covers the internal IP of every node in \`kubectl get nodes -o wide\`.`,
    );
  }
}

async function readServersStack(reference: string, directory: string): Promise<Stack> {
  // This project may have an unrelated stack with the same name.
  const [, project, name = ""] = reference.split("/");
  if (project !== readProject(directory).name) throw new Error("it belongs to another Pulumi project");

  // A user's program runs once in a process, and has already run for the agents.
  if (selectProgram(directory, name) !== undefined) return readDeployedCluster(reference);

  return readStackFileTarget(await readStackConfig(reference, directory));
}

function getAllowedNodeCidrs({ settings, unusable }: Stack): readonly string[] | undefined {
  if (settings === undefined) throw new Error("they are invalid or encrypted");
  if (unusable) requireSettings({ unusable }, setting);

  return settings.servers?.platform === "ecs" ? settings.servers.allowedCidrs.nodes : undefined;
}
