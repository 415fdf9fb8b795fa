import * as pulumi from "@pulumi/pulumi";

/** Whether the program runs under Pulumi's mocks, where it must neither read a kubeconfig nor use the network. */
export function isMocked(): boolean {
  return "mocks" in (pulumi.runtime as unknown as { getMonitor(): object }).getMonitor();
}
