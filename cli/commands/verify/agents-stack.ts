import { formatCommand } from "../../../lib/util/hints";
import { getOrganizationOfStack, placeholderOrganization } from "../../../lib/util/stack-reference";
import { Deployment, openDeployment } from "../../deployment/deployment";
import { formatReference } from "../../deployment/hints";
import { selectAgentStacks } from "../../deployment/servers-stack";
import { readEachStack } from "../../project/related-stacks";

export class NoAgentsError extends Error {}

/**
 * Returns the deployment that manages the agents: the given one, or the one that names it in `consul:serversStack`.
 * @throws if there is no such stack, or several
 */
export async function openAgentsDeployment(deployment: Deployment): Promise<Deployment> {
  const { name, project, settings, options } = deployment;
  if (settings.servers?.platform === "local") {
    throw new Error(
      `${name} is a local cluster, which has no pods. Test it with \`${formatCommand("start", "--check")}\``,
    );
  }
  if (settings.agents?.platform === "kubernetes") return deployment;

  const organization = getOrganizationOfStack(formatReference(deployment)) ?? placeholderOrganization;
  const validStacks = readEachStack((stack) => stack);
  const names = await selectAgentStacks(deployment, validStacks);
  const candidates = names.map((candidate) => `${organization}/${project}/${candidate}`);

  const [only, ...others] = candidates;
  if (only === undefined) {
    throw new NoAgentsError(
      `${name} has no agents in Kubernetes, and no stack file in this project names it in consul:serversStack. ` +
        `Run this command on the agent stack, or check the servers with \`${formatCommand("status", formatReference(deployment))}\``,
    );
  }
  if (others.length > 0) {
    throw new Error(`${name} has several agent stacks. Run this command on each: ${candidates.join(", ")}`);
  }

  return openDeployment(only, { ...options, component: undefined }).catch((cause: unknown) => {
    throw new Error(`cannot read ${only}, which manages the agents of ${name}: ${(cause as Error).message}`, { cause });
  });
}
