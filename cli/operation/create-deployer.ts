import { readSettings } from "../../settings";
import type { Stack } from "../deployment/stack";
import { connectToSupervisor } from "../local-cluster/control";
import type { Deployer } from "./deployer";

/**
 * @param onOutput receives the progress of updates, one line at a time
 * @throws SettingsError if an update would fail for a missing setting. By then, an operation may have stopped a server.
 */
export async function createDeployer(stack: Stack, onOutput: (line: string) => void): Promise<Deployer> {
  const { settings, directory = "" } = stack;
  if (settings.servers?.platform === "local") {
    return {
      ...connectToSupervisor(directory, onOutput),
      findUrns: () => Promise.resolve([]),
      unprotect: () => Promise.resolve(),
    };
  }

  if (stack.pulumiConfig) readSettings(stack.pulumiConfig);

  // Loading the Automation API takes a second, which a local cluster does not need to spend.
  const { createPulumiDeployer } = await import("./pulumi-deployer");
  return createPulumiDeployer(stack.reference ?? stack.name, onOutput);
}
