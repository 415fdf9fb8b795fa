import type { Settings } from "./schema";

/** Whether the stack has a feature that runs pods which call the servers' API directly. */
export function callsApiFromNodes(
  settings: Partial<Record<keyof Pick<Settings, "cluster" | "apps" | "logins" | "monitoring">, unknown>>,
): boolean {
  const { cluster, apps, logins, monitoring } = settings;
  return cluster !== undefined && [apps, logins, monitoring].some((feature) => feature !== undefined);
}
