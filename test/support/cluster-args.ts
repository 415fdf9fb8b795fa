import { parseConfigValue, readStackFile, withoutContents } from "../../cli/project/stack-file";
import { ConsulClusterArgs } from "../../stacks/component";

type StackArgs = ConsulClusterArgs & { servers: { platform: "ecs"; nodes: { name: string }[] } };

/** The settings of a stack file with ECS servers, as the arguments of `ConsulCluster`. */
export function clusterArgs(stack: string, directory?: string): StackArgs {
  const config = withoutContents(readStackFile(stack, directory).config);
  const own = Object.keys(config).filter((key) => key.startsWith("consul:"));
  return Object.fromEntries(own.map((key) => [key.replace("consul:", ""), parseConfigValue(config, key)])) as never;
}
