import { createServerTransport, TransportOptions } from "../../deployment/server-transport";
import { readServersStack } from "../../deployment/servers-stack";
import { readStack, StackOptions } from "../../deployment/stack";
import { evaluateStatus, Status } from "./evaluate";
import { queryServers } from "./query";

/**
 * Reads a stack, queries its servers and evaluates their responses.
 * @throws if the stack cannot be read or no server can be queried
 */
export async function getStatus(
  stackName: string,
  options: StackOptions & TransportOptions = {},
  now = () => new Date(),
): Promise<Status> {
  const stack = await readStack(stackName, options);
  const serversStack = await readServersStack(stack);
  const responses = await queryServers(serversStack, createServerTransport(serversStack, options));

  return evaluateStatus(serversStack, responses, now(), stack);
}
