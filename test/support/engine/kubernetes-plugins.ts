import { writeFileSync } from "fs";
import { join } from "path";
import { logToStderr } from "../../../cli/tools/progress";
import { buildTool } from "../../../hack/tools/build";
import { findTool, ToolMissingError } from "../../../hack/tools/find";
import { Kubectl } from "../e2e/kubectl";
import { formatFakeProviderScript } from "./pulumi-cli";

/** Returns the release of Pulumi's Kubernetes provider that users run, if it is installed. */
export async function findProviderRelease(): Promise<string | undefined> {
  try {
    return await findTool("pulumi-resource-kubernetes");
  } catch (error) {
    if (error instanceof ToolMissingError) return undefined;
    throw error;
  }
}

/** Falls back to an older commit of the provider. `.ci/run` has no time to build that. */
export async function findRealProvider(): Promise<string> {
  return (await findProviderRelease()) ?? buildTool("kubernetes-provider", logToStderr);
}

/** Writes a launcher for ../e2e/kubernetes-provider.ts, and returns its path. */
export function installKubectlProvider(directory: string, kubectl: Kubectl): string {
  const launcher = join(directory, "kubernetes-provider");
  const env = { KUBECTL: kubectl.binary, KUBECONFIG: kubectl.kubeconfigFile };

  writeFileSync(launcher, formatFakeProviderScript("kubectl", env), { mode: 0o755 });
  return launcher;
}
