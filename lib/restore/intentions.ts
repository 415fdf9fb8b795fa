// Writes the intentions that were created through the ID-based API. Written as a config entry, they would lose their
// IDs and metadata, and that API would then reject every change to their destination.

import { Json } from "../consul/kinds/model";
import { Request } from "../consul/api/client";
import { buildEntryRequest, getEntryName } from "../consul/kinds/entries";
import { Notice, pairByName } from "./change";

export function getSources(entry: Json | undefined): readonly Json[] {
  return (entry?.Sources ?? []) as readonly Json[];
}

/** Either all intentions of a destination have an ID, or none. */
export function hasIds(entry: Json): boolean {
  return getSources(entry).some(({ LegacyID }) => Boolean(LegacyID));
}

export function buildIntentionRequests(saved: Json, live: Json | undefined): Request[] {
  const requests = pairSources(saved, live).map(({ saved: source, live: current }): Request => {
    const path = current ? `connect/intentions/${String(current.LegacyID)}` : "connect/intentions";
    if (source === undefined) return { method: "DELETE", path };

    const { Name: SourceName, Type: SourceType, Action, Description, LegacyMeta: Meta } = source;
    const body = JSON.stringify({ SourceName, SourceType, DestinationName: saved.Name, Action, Description, Meta });
    return { method: current ? "PUT" : "POST", path, body };
  });

  if (live === undefined || canUpdate(saved, live)) return requests;
  return [buildEntryRequest(getEntryName(live), undefined, Number(live.ModifyIndex)), ...requests];
}

export function listIntentionNotices(saved: Json, live: Json | undefined): Notice[] {
  const notices = pairSources(saved, live)
    .filter((pair) => pair.saved !== undefined && pair.saved.LegacyID !== pair.live?.LegacyID)
    .map(({ name }): Notice => ({ reason: "intention-id", name: `${name} => ${String(saved.Name)}` }));

  if (live === undefined || canUpdate(saved, live)) return notices;
  return [...notices, { reason: "detached", name: getEntryName(live) }];
}

function canUpdate(saved: Json, live: Json): boolean {
  return hasIds(live) && live.Name === saved.Name;
}

/** Denials come first, so that a wildcard never allows what they forbid. */
function pairSources(saved: Json, live: Json | undefined): ReturnType<typeof pairByName<Json>> {
  const wanted = getSources(saved).toSorted((a, b) => Number(b.Action === "deny") - Number(a.Action === "deny"));
  const current = live && canUpdate(saved, live) ? getSources(live) : [];
  return pairByName(wanted, current, ({ Name }) => String(Name));
}
