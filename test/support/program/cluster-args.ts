import { parseConfigValue, readStackFile, withoutContents } from "../../../cli/project/stack-file";
import { ConsulClusterArgs } from "../../../stacks/component";

type StackArgs = ConsulClusterArgs & { servers: { platform: "ecs"; nodes: { name: string }[] } };

/** Reads a stack file that has ECS servers, and returns its settings as arguments for `ConsulCluster`. */
export function readClusterArgs(stack: string, directory?: string): StackArgs {
  const config = withoutContents(readStackFile(stack, directory).config);
  const keys = Object.keys(config).filter((key) => key.startsWith("consul:"));

  return Object.fromEntries(keys.map((key) => [key.replace("consul:", ""), parseConfigValue(config, key)])) as never;
}
