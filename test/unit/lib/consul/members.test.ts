import { deepEqual } from "assert/strict";
import { isGossipMember } from "../../../../lib/consul/members";
import { agentMembers } from "../../../support/fixtures/members";

describe("isGossipMember", () => {
  it("accepts an agent that is alive or still listed as leaving, and no other", () => {
    const names = ["alive", "leaving", "left", "failed", "unknown"];

    deepEqual(
      names.filter((name) => isGossipMember(agentMembers, name)),
      ["alive", "leaving"],
    );
  });
});
