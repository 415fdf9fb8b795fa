import { deepEqual } from "assert/strict";
import { findOwners, listOwnersOf } from "../../../../lib/restore/owners";

describe("listOwnersOf", () => {
  const owners = findOwners({
    heldKeys: new Set([
      "a/vault/core/lock",
      "pg/main/leader",
      "pg/main/members/1",
      "tf/prod/.lock",
      "jobs/.lock",
      "top",
    ]),
    lockInfoKeys: new Set(["tf/prod/.lockinfo"]),
  });
  const cases = {
    "a/vault/logical/x": ["Vault"],
    "a/vault2/x": [],
    "pg/main/config": ["Patroni"],
    "tf/prod": ["Terraform"],
    "tf/prod/tfstate.1f/0": ["Terraform"],
    "tf/production": [],
    "jobs/schedule": ["other"],
    config: [],
  };

  for (const [key, programs] of Object.entries(cases)) {
    it(`finds ${programs[0] ?? "no owner"} for ${key}`, () => {
      deepEqual(
        listOwnersOf(key, owners).map(({ program }) => program),
        programs,
      );
    });
  }
});
