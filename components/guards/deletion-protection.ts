// `pulumi destroy` deletes dependents first, and stops only when it reaches a protected resource. With
// `--exclude-protected`, it keeps only what a protected resource depends on. So one protected resource has to depend on
// all the others.
import * as pulumi from "@pulumi/pulumi";
import { deletionProtectionSuffix } from "../../lib/update/resource-names";
import { isUpdating } from "../lifecycle";
import { readFlag } from "../pulumi/operation";
import { resolveIfKnown } from "../pulumi/resolve-output";
import { DeclaredResource, getOperation, getRun } from "../pulumi/run";
import type { Scope } from "../scope";

/**
 * If any resource of the cluster is protected, makes a destroy delete none of them. Call this function last. It does
 * not see resources that a callback declares later, so another resource must depend on those.
 */
export function protectFromDestroy({ name, opts }: Scope): void {
  // A refresh would store the dependencies of the current settings, and so drop resources that are still deployed.
  if (getOperation() === "refresh") return;

  const declared = getRun().resources.filter(({ cluster }) => cluster === name);
  const isProtected = declared.some(({ protect }) => protect);

  // The Stash also exists without protection: an update can unprotect a resource, but cannot delete a protected one.
  // It still comes last then. Otherwise an update that fails would lift the protection, and with `--target`, the engine
  // would register the stored dependencies twice.
  const dependsOn = listDependencies(declared).then((dependencies) => (isProtected ? dependencies : []));
  new pulumi.Stash(
    name + deletionProtectionSuffix,
    { input: "" },
    { ...opts, dependsOn, ...(isProtected && { protect: true }) },
  );
}

async function listDependencies(declared: readonly DeclaredResource[]): Promise<pulumi.Resource[]> {
  const dependencies = [];
  for (const { resource } of declared) {
    const urn = await resolveIfKnown(resource.urn);
    // In `dependsOn`, the SDK replaces a component with its children, but it passes on the URN of a DependencyResource.
    if (urn && !(await mayBeSkipped(resource))) dependencies.push(new pulumi.DependencyResource(urn));
  }
  return dependencies;
}

/**
 * The engine writes an invalid state if a resource depends on a new one that `--target` or `--exclude` has left out.
 * A component has no ID that would show this, but the engine keeps the parent of any dependency.
 *
 * A resource that fails under `--continue-on-error` has no ID either. It stays a dependency, so that the engine skips the
 * Stash, which keeps the dependencies that it had.
 */
async function mayBeSkipped(resource: pulumi.Resource): Promise<boolean> {
  const { cli } = getRun();
  if (!readFlag(cli, "--target", "t") && !readFlag(cli, "--exclude")) return false;

  return !pulumi.CustomResource.isInstance(resource) || (isUpdating() && !(await resolveIfKnown(resource.id)));
}
