import { deepEqual, equal } from "assert/strict";
import { AclRecord, mergeAclRecords } from "../../../../../lib/consul/snapshots/acl-records";
import { recordTypes } from "../../../../../lib/consul/snapshots/archive";

const uuid = (n: number) => `f1c70e5a-0000-4000-8000-${String(n).padStart(12, "0")}`;

function token(id: string, description = "", policyId = ""): AclRecord {
  return { type: recordTypes.token, id, name: `secret of ${id}`, description, bytes: Buffer.from(policyId) };
}

function policy(id: string, name: string): AclRecord {
  return { type: recordTypes.policy, id, name, description: "", bytes: Buffer.from(id) };
}

const listIds = (records: readonly AclRecord[]) => records.map(({ id }) => id);

describe("mergeAclRecords", () => {
  it("keeps exactly the current objects of the same cluster", () => {
    const live = [token("kept", "changed"), token("new")];

    const { records, revoked, created } = mergeAclRecords([token("kept"), token("leaked")], live, false);

    deepEqual([records, listIds(revoked), listIds(created)], [live, ["leaked"], ["new"]]);
  });

  it("gives a new cluster the missing objects, except rotated management and agent tokens", () => {
    const managed = (generation: number) => [
      token(`management ${generation}`, "Initial Management Token"),
      token(`agents ${generation}`, "Agents [consul-alicloud:agents]"),
    ];
    const others = [token("own"), token("app", "orders [consul-alicloud:apps:1234]")];

    const { records } = mergeAclRecords([...managed(1), ...others], managed(2), true);

    deepEqual(listIds(records), ["management 2", "agents 2", "own", "app"]);
  });

  it("links a restored token to the policy that now has the name", () => {
    const saved = [policy(uuid(1), "discovery"), token("own", "", uuid(1))];

    const { records } = mergeAclRecords(saved, [policy(uuid(2), "discovery")], true);

    deepEqual(listIds(records), [uuid(2), "own"]);
    equal(records[1]?.bytes.toString(), uuid(2));
  });
});
