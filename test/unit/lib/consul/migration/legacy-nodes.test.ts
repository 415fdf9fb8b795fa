import { deepEqual } from "assert/strict";
import { parseNodeInventory } from "../../../../../lib/consul/migration/legacy-nodes";
import { agentMembers } from "../../../../support/fixtures/members";

describe("parseNodeInventory", () => {
  function parseIsAliveByName(origin: "other" | "none"): Record<string, boolean> {
    const rows = agentMembers.map(({ Name, Addr, Status }) => ["member", Name, Addr, Status, "node", origin]);
    const { members } = parseNodeInventory(rows.map((row) => row.join("\t")).join("\n"), []);
    return Object.fromEntries(members.map(({ name, isAlive }) => [name, isAlive]));
  }

  it("counts an agent that is listed as leaving as alive", () => {
    deepEqual(parseIsAliveByName("other"), { alive: true, leaving: true, failed: false });
  });

  it("ignores an agent that is missing from the catalog only if it is down", () => {
    deepEqual(parseIsAliveByName("none"), { alive: true, leaving: true });
  });
});
