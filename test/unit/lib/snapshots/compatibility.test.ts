import { doesNotThrow, throws } from "assert/strict";
import { checkSnapshotVersion, getServerSeries } from "../../../../lib/snapshots/compatibility";

function check(saved: string[], live: string[]): () => void {
  const series = getServerSeries({ serverVersions: live }, "1.20.1");
  return () => checkSnapshotVersion("a.snap", { serverVersions: saved }, series);
}

describe("the Consul version of a snapshot", () => {
  it("may be of the servers' series or an older one, or unknown", () => {
    for (const saved of [["1.20.6"], ["1.14.11"], []]) doesNotThrow(check(saved, ["1.20.1"]));
  });

  it("may be newer than this program", () => {
    for (const version of ["2.1.0", "3.0.0"]) doesNotThrow(check([version], [version]));
  });

  it("must not be newer than the oldest server, or than the stack's version if the catalog has none", () => {
    throws(check(["1.20.1", "1.21.0"], ["1.21.0", "1.20.1"]), /taken with Consul 1\.21, and servers on 1\.20/);
    throws(check(["1.21.0"], []), /taken with Consul 1\.21/);
  });
});
