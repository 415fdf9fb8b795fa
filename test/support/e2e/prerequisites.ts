import { logToStderr } from "../../../cli/tools/progress";
import { buildTool } from "../../../hack/tools/build";
import { findTool, providerTools, ToolMissingError } from "../../../hack/tools/find";
import { checkMachineSupport } from "../system/machines-available";
import { installMissingTools } from "../system/rootfs";
import { skipFor } from "../runner/tools";
import { getImageRootfs, getNodeRootfs } from "./images";

const tools = [
  "etcd",
  "kube-apiserver",
  "kube-controller-manager",
  "kube-scheduler",
  "kubelet",
  "kube-proxy",
  "kubectl",
] as const;

/**
 * Installs or builds everything that a cluster needs, which takes minutes the first time.
 * @returns why this host cannot run one, or undefined if it can
 */
export async function findClusterSkipReason({ withPulumi = true } = {}): Promise<string | undefined> {
  const machineProblem = await checkMachineSupport();
  if (machineProblem !== undefined) return machineProblem;

  const missing = await installMissingTools({ openssl: "openssl" });
  if (missing !== undefined) return `the control plane needs ${missing}`;

  try {
    for (const tool of tools) await findTool(tool, logToStderr);
    if (withPulumi) for (const tool of ["pulumi", ...providerTools] as const) await findTool(tool, logToStderr);
  } catch (error) {
    if (error instanceof ToolMissingError) return error.message;
    throw error;
  }

  await buildTool("coredns", logToStderr);
  await getNodeRootfs();
  await getImageRootfs();
  return undefined;
}

/** For a `before` hook: skips the suite, and prints why, if this host cannot run a cluster. */
export async function requireCluster(context: Mocha.Context): Promise<void> {
  const reason = await findClusterSkipReason();
  if (reason !== undefined) skipFor(context, reason);
}
