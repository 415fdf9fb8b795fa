import assert from "assert/strict";
import {
  planAgentTokenRotation,
  planAppTokenRotation,
  planCaRotation,
  planGossipRotation,
  planManagementTokenRotation,
  Rotation,
} from "../../../../../cli/commands/rotate/phases";
import { formatEdit } from "../../../../../cli/project/edit-stack-file";
import { certificates, gossip, tokens } from "../../../../../settings/blocks/credentials";
import type { AppTokenSettings } from "../../../../../settings/blocks/apps";

function listEdits({ phases }: Rotation): string[] {
  return phases.map(({ edits }) => edits.map(formatEdit).join(", "));
}

function planGossip(settings: object, isLastPhasePending = false): string[] {
  return listEdits(planGossipRotation({ gossip: gossip.parse(settings) }, isLastPhasePending));
}

describe("the phases of a rotation", () => {
  const distribute = "set gossip.alsoAccepted to [5]";
  const promote = "set gossip.generation to 5, set gossip.alsoAccepted to [4]";
  const retire = "remove gossip.alsoAccepted";

  it("distribute a gossip key, switch to it and remove the old one", () => {
    assert.deepEqual(planGossip({ generation: 4 }), [distribute, promote, retire]);
  });

  it("resume by deploying the phase that the settings describe", () => {
    assert.deepEqual(planGossip({ generation: 4, alsoAccepted: [5] }), ["", promote, retire]);
    assert.deepEqual(planGossip({ generation: 5, alsoAccepted: [4] }), ["", retire]);
    assert.deepEqual(planGossip({ generation: 5 }, true), [""]);
  });

  it("continue a manual rotation with several keys to the newest", () => {
    assert.deepEqual(planGossip({ generation: 2, alsoAccepted: [7, 1] }), [
      "",
      "set gossip.generation to 7, set gossip.alsoAccepted to [2, 1]",
      retire,
    ]);
  });

  it("remove a migrated cluster's key together with its generation", () => {
    const existingKey = Buffer.alloc(32, 1).toString("base64");

    assert.equal(planGossip({ existingKey }).at(-1), `${retire}, remove gossip.existingKey`);
  });

  it("are the same for the CA", () => {
    assert.deepEqual(listEdits(planCaRotation({ certificates: certificates.parse({}) }, false)), [
      "set certificates.caAlsoTrusted to [2]",
      "set certificates.caGeneration to 2, set certificates.caAlsoTrusted to [1]",
      "remove certificates.caAlsoTrusted",
    ]);
  });

  it("increment the agent token's generation only once", () => {
    const settings = { tokens: tokens.parse({ agentGeneration: 2 }) };

    assert.deepEqual(listEdits(planAgentTokenRotation(settings, false)), ["set tokens.agentGeneration to 3"]);
    assert.deepEqual(listEdits(planAgentTokenRotation(settings, true)), [""]);
  });

  it("keep the old management token valid until the second phase", () => {
    const plan = (managementGeneration: number, keepOldManagementToken: boolean, isPending = false) => {
      const settings = { tokens: tokens.parse({ managementGeneration, keepOldManagementToken }) };
      return listEdits(planManagementTokenRotation(settings, isPending));
    };
    const start = (generation: number) =>
      `set tokens.managementGeneration to ${generation}, set tokens.keepOldManagementToken to true`;
    const revoke = "remove tokens.keepOldManagementToken";

    assert.deepEqual(plan(1, false), [start(2), revoke]);
    assert.deepEqual(plan(1, true), [start(2), revoke]);
    assert.deepEqual(plan(2, true), ["", revoke]);
    assert.deepEqual(plan(2, false, true), [""]);
    assert.deepEqual(plan(2, false), [start(3), revoke]);
  });

  it("keep an application's old token valid until the second phase", () => {
    const plan = (app: Partial<AppTokenSettings>, isPending = false) =>
      listEdits(
        planAppTokenRotation({ name: "orders", tokenGeneration: 2, revokeOldToken: false, ...app }, 1, isPending),
      );
    const issue = (generation: number) => `set apps[orders].tokenGeneration to ${generation}`;
    const revoke = (generation: number) => `set apps[orders].revokedGeneration to ${generation}`;

    assert.deepEqual(plan({ tokenGeneration: 1 }), [issue(2), revoke(1)]);
    assert.deepEqual(plan({}, true), ["", revoke(1)]);
    assert.deepEqual(plan({ revokedGeneration: 1 }, true), [""]);
    assert.deepEqual(plan({ revokedGeneration: 1 }), [issue(3), revoke(2)]);
    assert.deepEqual(plan({ tokenGeneration: 3, revokedGeneration: 1 }, true), ["", revoke(2)]);
    assert.deepEqual(plan({ revokeOldToken: true }, true), [""]);
    assert.deepEqual(plan({ revokeOldToken: true }), [`${issue(3)}, remove apps[orders].revokeOldToken`, revoke(2)]);
  });
});
