// Recognizes runtime state: items that a running program maintains, such as locks and Terraform state. By default,
// `pull` does not copy them into a folder.

import { failoverQueryName, isManaged } from "../peering/model";
import type { Json, LiveItem } from "../consul/kinds/model";
import { isTerraformState } from "./terraform-state";

/** The flags with which Consul's client library marks locks and semaphores, also while nobody holds them. */
export const lockFlags = [0x2ddccbc058a50c18n, 0xe0f69a2baa414de0n].map(String);

/** Why an item is a running program's state and not configuration, judged by its content. Undefined if it is not. */
export function runtimeStateReason({ kind, name, value, flags = "", session, queryId }: LiveItem): string | undefined {
  if (session !== undefined) return "held by a session";
  if (lockFlags.includes(flags)) return "a lock or semaphore";
  if (name === queryId) return "a prepared query without a name";
  if (kind === "keys") return isTerraformState({ kind, name, value }) ? "Terraform state" : undefined;

  const { Meta } = (kind === "services" ? (value as Json).Service : value) as { Meta?: Record<string, string> };
  const isFailoverQuery = kind === "queries" && name === failoverQueryName;
  if (isFailoverQuery || isManaged({ Meta })) return "managed by consul:peers";

  const source = Meta?.["external-source"];
  return source === undefined ? undefined : `managed by ${source} (external-source)`;
}
