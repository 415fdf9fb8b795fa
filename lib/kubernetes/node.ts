export interface KubernetesNode {
  readonly metadata: { readonly name: string; readonly deletionTimestamp?: string };
  readonly spec: { readonly taints?: readonly { readonly key: string }[] };
}

/** The autoscaler taints a node before it evicts its pods and deletes the instance. The Node object goes last. */
export function isBeingRemoved({ metadata, spec: { taints = [] } }: KubernetesNode): boolean {
  return metadata.deletionTimestamp !== undefined || taints.some(({ key }) => key === "ToBeDeletedByClusterAutoscaler");
}
