// A token that Consul lacks was either lost with the cluster's data, or deleted, perhaps because it has leaked. Only the
// first may return. To tell them apart, each owner has a policy without rules, whose description lists the tokens that
// it has created. That record is lost and restored together with the tokens, but outlives a deleted one.

import { AclListEntry, getSubject, getTokenOwner, getTokenRecordName } from "../consul/acl/ownership";

/** A token is recorded only once it exists, and until it is about to be revoked. So an interrupted sync is no deletion. */
export interface RecordPlan {
  readonly current: AclListEntry | undefined;
  /** What the record must be before the first change, and after the last. */
  readonly before: AclListEntry;
  readonly after: AclListEntry;
}

/** A record may list hundreds of tokens. */
const getShortId = ({ AccessorID = "" }: AclListEntry): string => AccessorID.slice(0, 8);

/**
 * @param revision of all declared objects. A record with another one shows that a restore has brought back earlier rules
 * @param applied the accessor IDs that the last update has applied, if they are known
 */
export function planRecord(
  live: Readonly<Record<"tokens" | "policies", readonly AclListEntry[]>>,
  owner: string,
  declared: readonly AclListEntry[],
  revision: string,
  applied: ReadonlySet<string | undefined> | undefined,
): { record: RecordPlan | undefined; isDeleted: (token: AclListEntry) => boolean } {
  const Name = getTokenRecordName(owner);
  const current = live.policies.find((policy) => policy.Name === Name);
  const [liveIds, declaredIds] = [new Set(live.tokens.map(getShortId)), declared.map(getShortId)];

  // Releases up to 0.12.0 kept no record. A deleted token leaves its policy, and an older snapshot has an earlier token.
  function seemsCreated(token: AclListEntry): boolean {
    const ofHolder = live.tokens.filter(
      (other) => getSubject(other) === getSubject(token) && getTokenOwner(other) === owner,
    );
    const hasPolicy = live.policies.some((policy) => policy.Name === token.Policies?.[0]?.Name);
    const hasEarlierToken = ofHolder.some((other) => !declaredIds.includes(getShortId(other)));
    return hasPolicy && !hasEarlierToken && (applied?.has(token.AccessorID) ?? ofHolder.length === 0);
  }

  const created = current
    ? getSubject(current).match(/\b[0-9a-f]{8}\b/g)
    : declared.filter(seemsCreated).map(getShortId);
  const deletedIds = (created ?? []).filter((id) => !liveIds.has(id));

  function build(ids: readonly string[], revision: string): AclListEntry {
    const list = [...new Set([...deletedIds, ...ids])].sort().join(" ");
    const subject = `Keeps deleted tokens from returning (revision_${revision}): ${list}`;
    return { Name, Description: (declared[0]?.Description ?? "").replace(/^[^,]*/, subject) };
  }

  const currentRevision = /revision_(\w*)/.exec(current?.Description ?? "")?.[1] ?? "";
  const existingIds = declaredIds.filter((id) => liveIds.has(id));
  const before = build(existingIds, currentRevision);
  return {
    record: declared.length > 0 ? { current, before, after: build(declaredIds, revision) } : undefined,
    isDeleted: (token) => deletedIds.includes(getShortId(token)),
  };
}
