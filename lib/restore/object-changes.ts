// Compares everything in a snapshot but its keys with the cluster.

import { aclId, listAclChanges } from "./acl-objects";
import { AclSelection, applySelection } from "./acl-selection";
import { Differences, Notice, ObjectScope } from "./change";
import { compareEntries } from "./entry-changes";
import { EntryPair, findBlockingEntries, pairEntries } from "./entry-conflicts";
import { compareNodes } from "./node-changes";
import { ClusterObjects } from "./objects";
import { compareQueries } from "./query-changes";

export interface ObjectComparison {
  readonly saved: ClusterObjects;
  readonly live: ClusterObjects;
  readonly scope: ObjectScope;
  readonly acl: AclSelection;
}

export interface ObjectPlan extends Differences {
  /** The config entries that may be taken out of effect for a moment. */
  readonly detachable: readonly EntryPair[];
}

export function planObjects({ saved, live, scope, acl }: ObjectComparison): ObjectPlan {
  const liveAcl = live.acl ?? [];
  // Once a restored object exists, it is still compared with the snapshot's.
  const restoredIds = new Set(acl.restored.map(aclId));
  const keptAcl = liveAcl.filter((object) => !restoredIds.has(aclId(object)));

  const parts = [
    { changes: listAclChanges(liveAcl, applySelection(keptAcl, acl)), notices: [] },
    compareEntries(saved, live, scope),
    compareQueries(saved.queries, live.queries, scope),
    compareNodes(saved, live, scope.isOwn),
  ];
  const changes = parts.flatMap((part) => part.changes);

  const changedIds = new Set(changes.map(({ id }) => id));
  const entries = pairEntries(saved.entries, live.entries).filter(({ id }) => !scope.managed.has(id));
  const changedEntries = entries.filter(({ id }) => changedIds.has(id));
  const detachable = findBlockingEntries(changedEntries, entries);
  const detached = detachable.filter((pair) => pair.live).map(({ name }): Notice => ({ reason: "detached", name }));

  return { changes, notices: [...parts.flatMap((part) => part.notices), ...detached], detachable };
}
