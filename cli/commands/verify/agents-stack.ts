import { formatCommand } from "../../../lib/hints";
import { readStack, Stack } from "../../deployment/stack";
import { listStackNames, stackConfig } from "../../project/stack-file";

/**
 * Returns the stack that manages the agents: the given stack, or the one that names it in `consul:serversStack`.
 * @throws if there is no such stack, or several
 */
export async function readAgentsStack(stack: Stack): Promise<Stack> {
  const { name, project, settings, directory } = stack;
  if (directory !== undefined) {
    throw new Error(
      `${name} is a local cluster, which has no pods. Test it with \`${formatCommand("start", "--check")}\``,
    );
  }
  if (settings.agents?.platform === "kubernetes") return stack;

  const candidates = listStackNames().flatMap((candidate) => {
    const [organization, serversProject, serversStack] = findServersStack(candidate).split("/");
    return serversProject === project && serversStack === name ? `${organization}/${project}/${candidate}` : [];
  });

  const [only, ...others] = candidates;
  if (only === undefined) {
    throw new Error(
      `${name} has no agents in Kubernetes, and no stack file in this project names it in consul:serversStack. ` +
        `Run this command on the agent stack, or check the servers with \`${formatCommand("status", name)}\``,
    );
  }
  if (others.length > 0) {
    throw new Error(`${name} has several agent stacks. Run this command on each: ${candidates.join(", ")}`);
  }

  return readStack(only).catch((cause: unknown) => {
    throw new Error(`cannot read ${only}, which manages the agents of ${name}: ${(cause as Error).message}`, { cause });
  });
}

/** Another stack's invalid file must not fail this command. */
function findServersStack(stack: string): string {
  try {
    return stackConfig(stack)["consul:serversStack"] ?? "";
  } catch {
    return "";
  }
}
