// Which ACL objects a stack owns, according to its state.

import { findStackId } from "../consul/acl/applications";
import { getName, hasKind, StoredResource } from "./cluster-state";
import { getOwnerRecordName } from "./resource-names";

/** The stack IDs with which these resources have last written ACL objects. Needs no secrets. */
export function listAppliedStackIds(resources: readonly StoredResource[]): string[] {
  return resources
    .filter((resource) => hasKind(resource, "Job") || hasKind(resource, "Grants"))
    .flatMap(({ inputs = {} }) => findStackId(JSON.stringify(inputs)) ?? []);
}

/** The stack IDs that these resources record. Releases up to 0.9.0 recorded none. */
export function listRecordedStackIds(resources: readonly StoredResource[]): string[] {
  return resources
    .filter((resource) => hasKind(resource, "Stash") && getName(resource).endsWith(getOwnerRecordName("-access")))
    .map(({ outputs }) => String(outputs?.output));
}
