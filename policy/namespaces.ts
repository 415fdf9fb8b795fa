// A program cannot tell whether one of its other resources will create a missing namespace, so its preview only warns.
// The finished preview lists those resources, in any language.

import { findBlockingNamespace } from "../lib/update/guards/missing-namespace";
import { parseUrn } from "../lib/util/urn";
import { getPath } from "./resources";

/** The fields of `pulumi preview --json` that are used here. */
interface PreviewDigest {
  readonly steps?: readonly { readonly op: string; readonly urn: string; readonly newState?: unknown }[] | null;
}

/** The warnings about a namespace that would make the update fail. */
export function listNamespaceFailures(digest: unknown, warnings: readonly string[]): string[] {
  const writes = ((digest as PreviewDigest).steps ?? []).filter(({ op }) => /^(create|update|replace)/.test(op));

  function mayCreate(namespace: string): boolean {
    return writes.some(({ urn, newState }) => {
      const { type } = parseUrn(urn);
      // A preview does not show what these contain.
      if (type === "kubernetes:helm.sh/v3:Release" || type.startsWith("command:")) return true;

      return type === "kubernetes:core/v1:Namespace" && getPath(newState, "inputs", "metadata", "name") === namespace;
    });
  }

  return warnings.filter((warning) => {
    const namespace = findBlockingNamespace(warning);
    return namespace !== undefined && !mayCreate(namespace);
  });
}
