// Compares the config entries and prepared queries of a snapshot with the cluster's.

import { canonicalJson, digestOf, idOf, Json, omit } from "../../contents/model";
import { Request } from "../client";
import { failoverQueryName } from "../peering/model";
import { Change, pairByName, selectAction } from "./change";
import { KeyScope } from "./key-changes";
import { listNodeChanges } from "./node-changes";
import { ClusterObjects } from "./objects";

export type ObjectScope = Pick<KeyScope, "isOwn" | "managed">;

/** What Consul generates for an intention, and rejects in a request. */
const generatedSourceFields = ["Precedence", "LegacyID", "LegacyMeta", "LegacyCreateTime", "LegacyUpdateTime"];

export function listObjectChanges(saved: ClusterObjects, live: ClusterObjects, scope: ObjectScope): Change[] {
  return [
    ...listEntryChanges(saved, live, scope),
    ...listQueryChanges(saved.queries, live.queries, scope),
    ...listNodeChanges(saved, live, scope.isOwn),
  ];
}

function listEntryChanges(savedObjects: ClusterObjects, liveObjects: ClusterObjects, scope: ObjectScope): Change[] {
  // The mesh entry has no name.
  const getName = ({ Kind, Name }: Json) => `${String(Kind)}/${String(Name ?? Kind)}`;
  const hasOwnExports = scope.isOwn && !savedObjects.hasManagedPeers && !liveObjects.hasManagedPeers;

  return pairByName(savedObjects.entries, liveObjects.entries, getName).flatMap(({ name, saved, live }): Change[] => {
    // Exports belong to the present peerings. They come back only if someone wrote them by hand and they are gone.
    const isCurrentExport = name.startsWith("exported-services/") && (live !== undefined || !hasOwnExports);
    if (isCurrentExport || scope.managed.has(idOf({ kind: "entries", name }))) return [];

    const body = saved && encodeEntry(saved);
    if (body === (live && encodeEntry(live))) return [];

    const version = String(Number(live?.ModifyIndex ?? 0));
    const request: Request =
      body === undefined
        ? { method: "DELETE", path: `config/${name.split("/").map(encodeURIComponent).join("/")}?cas=${version}` }
        : { method: "PUT", path: `config?cas=${version}`, body };
    return [{ kind: "entry", name, action: selectAction(saved, live), version, requests: [request] }];
  });
}

/** Keeps every other field as Consul returned it, so that a newer Consul's fields are restored too. */
function encodeEntry(entry: Json): string {
  const Sources = (entry.Sources as Json[] | null | undefined)?.map((source) => omit(source, ...generatedSourceFields));
  return canonicalJson({ ...omit(entry, "CreateIndex", "ModifyIndex", "Hash", "Status"), Sources });
}

function listQueryChanges(savedQueries: readonly Json[], liveQueries: readonly Json[], scope: ObjectScope): Change[] {
  // Only the catch-all template can have neither a name nor a session.
  const getName = ({ Name, Session, ID }: Json): string => String(Name === "" && Session ? ID : Name);
  const isPresentState = (query: Json | undefined): boolean => {
    if (query === undefined) return false;
    return Boolean(query.Session) || (failsOverToPeer(query) && query.Name === failoverQueryName);
  };

  return pairByName(savedQueries, liveQueries, getName).flatMap(({ name, saved, live }): Change[] => {
    const isStandbysOwn = !scope.isOwn && live !== undefined && failsOverToPeer(live);
    if (isPresentState(saved) || isPresentState(live) || isStandbysOwn) return [];
    if (scope.managed.has(idOf({ kind: "queries", name }))) return [];

    // A token is a credential, and the saved one may have been revoked.
    const wanted = saved && stripQuery(live?.Token ? { ...saved, Token: live.Token } : saved);
    const version = live ? digestOf(stripQuery(live)) : "";
    if (wanted && digestOf(wanted) === version) return [];

    const path = live ? `query/${String(live.ID)}` : "query";
    const request: Request = wanted
      ? { method: live ? "PUT" : "POST", path, body: JSON.stringify(wanted) }
      : { method: "DELETE", path };
    return [{ kind: "query", name, action: selectAction(saved, live), version, requests: [request] }];
  });
}

function stripQuery(query: Json): Json {
  return omit(query, "ID", "RaftIndex", "CreateIndex", "ModifyIndex");
}

function failsOverToPeer(query: Json): boolean {
  const { Failover } = (query.Service ?? {}) as { Failover?: { Targets?: { Peer?: string }[] | null } };
  return Failover?.Targets?.some(({ Peer }) => Boolean(Peer)) ?? false;
}
