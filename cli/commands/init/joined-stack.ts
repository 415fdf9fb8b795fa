import { getNameOfStack } from "../../../lib/util/stack-reference";
import { UsageError } from "../../framework/command";
import { getServersBlock, isInProject, ServersBlock } from "../../project/related-stacks";
import { hasStackFile, listStackNames, readStackFile, StackFile } from "../../project/stack-file";

/** The stack that `--join` names: a server stack, one of its agent stacks, or a stack with both. */
export interface JoinedStack extends StackFile {
  readonly ref: string;
  /** The fully qualified name of the server stack. Undefined if that is the joined stack itself. */
  readonly serversStack: string | undefined;
  /** Undefined if they are in another project. */
  readonly servers: ServersBlock | undefined;
}

/** @throws UsageError unless the stack's file shows servers on ECS, or the name of their stack */
export function readJoinedStack(ref: string): JoinedStack {
  const name = getNameOfStack(ref);
  if (!hasStackFile(name)) {
    throw new UsageError(
      `--join: there is no stack file for ${ref}. The stacks are: ${listStackNames().join(", ") || "none"}`,
    );
  }

  const file = readStackFile(name);
  if (file.unresolved.includes("environment")) {
    throw new UsageError(
      `--join: ${ref} imports an ESC environment, which init does not open. Copy its stack file instead`,
    );
  }

  const serversStack = file.config["consul:serversStack"];
  const serversFile = serversStack === undefined ? file : readServersFile(serversStack);
  const servers = serversFile && getServersBlock(serversFile.config);
  const isUnknown = serversStack !== undefined && servers === undefined;
  if (!isUnknown && servers?.platform !== "ecs") {
    throw new UsageError(
      `--join: ${serversStack ?? ref} has no servers on ECS, so the agents of another cluster cannot join it`,
    );
  }
  return { ...file, ref, serversStack, servers };
}

function readServersFile(serversStack: string): StackFile | undefined {
  const name = getNameOfStack(serversStack);
  return isInProject(serversStack) && hasStackFile(name) ? readStackFile(name) : undefined;
}
