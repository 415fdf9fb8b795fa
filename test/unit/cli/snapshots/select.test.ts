import { deepEqual, throws } from "assert/strict";
import { StoredSnapshot } from "../../../../cli/snapshots/inventory";
import { omitLater, preferUploaded } from "../../../../cli/snapshots/select";
import { parseSnapshotTime } from "../../../../lib/snapshots/files";

function createSnapshot(id: string, ...locations: string[]): StoredSnapshot {
  const copy = {
    id,
    bytes: 1,
    countKeys: () => Promise.resolve(1),
    readIndex: () => Promise.resolve(1),
    download: () => Promise.resolve(),
  };
  return { id, taken: parseSnapshotTime(id), copies: locations.map((location) => ({ ...copy, location })) };
}

describe("preferUploaded", () => {
  const follower = createSnapshot("20270601T061730Z-consul-2.follower", "consul-2");

  it("omits only the followers' snapshots of a run whose snapshot is in the bucket", () => {
    const manual = createSnapshot("20270601T061800Z-consul-1.manual", "consul-1");
    const uploaded = createSnapshot("20270601T061700Z-consul-1", "bucket", "consul-1");

    deepEqual(preferUploaded([manual, follower, uploaded]), [manual, uploaded]);
  });

  for (const [condition, other] of [
    ["the leader's was not uploaded", createSnapshot("20270601T061700Z-consul-1", "consul-1")],
    ["the bucket has only an earlier run", createSnapshot("20270601T051700Z-consul-1", "bucket")],
    ["the bucket has only a safety snapshot", createSnapshot("20270601T061700Z-consul-1.safety", "bucket")],
    ["the bucket has only a file without a timestamp", createSnapshot("copy", "bucket")],
  ] as const) {
    it(`keeps a follower's snapshot if ${condition}`, () => {
      deepEqual(preferUploaded([follower, other]), [follower, other]);
    });
  }
});

describe("omitLater", () => {
  const ids = ["20270601T121700Z-consul-1", "20270601T061700Z-consul-1", "20270601T001700Z-consul-1.safety"];
  const inventory = { snapshots: ids.map((id) => createSnapshot(id, "bucket")), warnings: [] };
  const listAsOf = (time: string): string[] => omitLater(inventory, new Date(time)).snapshots.map(({ id }) => id);

  it("keeps the snapshots from before the time, which lack every later change", () => {
    deepEqual(listAsOf("2027-06-01T12:00:00Z"), ["20270601T061700Z-consul-1"]);
  });

  it("names the oldest snapshot if all are later", () => {
    throws(() => listAsOf("2027-06-01T06:00:00Z"), /no snapshot is as old as --since.*20270601T061700Z-consul-1$/);
  });
});
