import { ask } from "../../../operate/answers";
import { judge, Status } from "../../../operate/judge";
import { serversOf, WayOptions } from "../../../operate/servers";
import { readStack, StackOptions } from "../../../operate/stack";

/**
 * Reads a stack, queries its servers and evaluates their responses.
 * @throws if the stack cannot be read or no server can be queried
 */
export async function getStatus(
  stackName: string,
  options: StackOptions & WayOptions = {},
  now = () => new Date(),
): Promise<Status> {
  const stack = await readStack(stackName, options);
  const responses = await ask(stack, serversOf(stack, options));

  return judge(stack, responses, now());
}
