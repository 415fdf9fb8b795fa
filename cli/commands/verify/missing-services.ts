import { compareRegistrations } from "../../health/applications/query-registrations";
import type { Cluster } from "./context";
import { HopCheck, pass, warn } from "./report";

/** It only warns, because the path through Consul works although an application is not deployed, or is broken. */
export async function checkApplications({
  stack,
  settings,
  api,
  namespace,
  admin,
}: Pick<Cluster, "stack" | "settings" | "api" | "namespace" | "admin">): Promise<HopCheck[]> {
  if ((settings.apps ?? []).length === 0 && settings.logins === undefined) return [];

  try {
    const { missing } = await compareRegistrations(stack, settings, admin, () => Promise.resolve({ api, namespace }));
    if (missing.length > 0) return missing.map(({ message, fix }) => warn("applications", message, fix));

    return [pass("applications", "none lacks a passing instance, and no pod waits at the readiness gate")];
  } catch (error) {
    const message = `cannot compare the catalog with the pods: ${(error as Error).message}`;
    return [warn("applications", message, "This needs a leader, and permission to list the pods of all namespaces")];
  }
}
