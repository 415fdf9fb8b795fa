// What a restore deletes, besides keys, if the snapshot lacks it.
import { deepEqual } from "assert/strict";
import { idOf, Json } from "../../../../lib/consul/kinds/model";
import type { Differences } from "../../../../lib/restore/change";
import { compareEntries, getEntryId } from "../../../../lib/restore/entry-changes";
import { compareNodes } from "../../../../lib/restore/node-changes";
import type { ClusterObjects } from "../../../../lib/restore/objects";
import { compareQueries } from "../../../../lib/restore/query-changes";

const empty: ClusterObjects = {
  entries: [],
  queries: [],
  externalNodes: [],
  activeNodes: [],
  acl: [],
  hasManagedPeers: false,
  additions: [],
};

const listChanges = ({ changes }: Differences): string[] => changes.map(({ action, name }) => `${action} ${name}`);

describe("a restore", () => {
  it("deletes a newer config entry, unless a folder or a peering manages it", () => {
    const describeEntry = (Kind: string, Name: string): Json => ({ Kind, Name });
    const managed = describeEntry("service-defaults", "managed");
    const entries = [
      describeEntry("service-defaults", "newer"),
      managed,
      describeEntry("exported-services", "default"),
    ];
    const scope = { isOwn: true, managed: new Set([getEntryId(managed)]) };

    deepEqual(listChanges(compareEntries(empty, { ...empty, entries }, scope)), ["delete service-defaults/newer"]);
  });

  it("deletes a newer query, unless a folder manages it or a session holds it", () => {
    const queries = [{ Name: "newer" }, { Name: "managed" }, { Name: "held", Session: "session" }];
    const scope = { isOwn: true, managed: new Set([idOf({ kind: "queries", name: "managed" })]) };

    deepEqual(listChanges(compareQueries([], queries, scope)), ["delete newer"]);
  });

  describe("of external nodes", () => {
    const withNode = (Node: string, ID = "") => ({
      ...empty,
      externalNodes: [{ node: { Node, ID }, services: [], checks: [] }],
    });
    const withAgent = { ...empty, activeNodes: [{ Node: "Agent", ID: "id" }] } as unknown as ClusterObjects;

    it("deletes a newer one only if the snapshot is this stack's", () => {
      deepEqual(listChanges(compareNodes(empty, withNode("database"), true)), ["delete database"]);
      deepEqual(listChanges(compareNodes(empty, withNode("database"), false)), []);
    });

    it("replaces no node that has an agent, by its name or by its ID", () => {
      deepEqual(listChanges(compareNodes(withNode("database"), withAgent, true)), ["create database"]);
      deepEqual(listChanges(compareNodes(withNode("agent"), withAgent, true)), []);
      deepEqual(listChanges(compareNodes(withNode("database", "id"), withAgent, true)), []);
    });
  });
});
