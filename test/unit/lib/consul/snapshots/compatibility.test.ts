import { doesNotThrow, throws } from "assert/strict";
import { pinnedVersion } from "../../../../../lib/consul/releases";
import { checkCompatibility, checkServerVersions } from "../../../../../lib/consul/snapshots/compatibility";

const contents = { datacenter: "dc1", serverVersions: ["1.20.1"], unknownTypes: [] as number[] };

function check(saved: Partial<typeof contents>, live: Partial<typeof contents> = {}): () => void {
  return () => checkCompatibility("a.snap", { ...contents, ...saved }, { ...contents, ...live }, "1.20.1");
}

describe("the compatibility of a snapshot", () => {
  it("is known for the default Consul version", () => doesNotThrow(() => checkServerVersions([pinnedVersion])));

  it("holds for the same or an older series, and for an empty catalog", () => {
    for (const serverVersions of [["1.20.6"], ["1.14.11"], []]) doesNotThrow(check({ serverVersions }));
  });

  it("does not hold for a newer series or another datacenter", () => {
    throws(check({ serverVersions: ["1.20.1", "1.21.0"] }), /taken with Consul 1\.21, and servers on 1\.20/);
    throws(check({ serverVersions: ["1.21.0"] }, { serverVersions: [] }), /taken with Consul 1\.21/);
    throws(check({ datacenter: "dc2" }), /is of datacenter dc2/);
  });

  it("points to the manual steps for servers or records of an unknown format", () => {
    throws(check({}, { serverVersions: ["1.20.1", "2.0.1"] }), /servers run 2\.0\.1: .*Restore a snapshot manually/);
    throws(check({ unknownTypes: [64] }), /type 64.*Restore a snapshot manually/);
  });
});
