import { readStack, Stack } from "./stack";

/**
 * Returns the stack that manages the servers: the given stack, or the one in its `consul:serversStack`.
 * @throws if that stack belongs to another Pulumi project, or cannot be read
 */
export async function readServersStack(stack: Stack): Promise<Stack> {
  const { serversStack } = stack.settings;
  if (serversStack === undefined) return stack;

  // The Pulumi CLI reads a stack's config only from the directory of its project.
  const [, project, name] = serversStack.split("/");
  if (project !== stack.project) {
    throw new Error(
      `the servers are managed by ${serversStack}: run this command in the directory of the Pulumi project ` +
        `${project}, with --stack ${name}`,
    );
  }

  try {
    return await readStack(serversStack);
  } catch (cause) {
    const { message } = cause as Error;
    throw new Error(`cannot read ${serversStack}, which manages the servers of ${stack.name}: ${message}`, { cause });
  }
}
