import { equal, match, notEqual, ok } from "assert/strict";
import { spawnSync } from "child_process";
import { createRunName, isOrphanedRun, runLifetimeSeconds } from "../../../../../cli/commands/verify/run-name";

const now = Date.parse("2030-01-01T00:00:00Z");
const afterExpiry = now + (runLifetimeSeconds + 1) * 1000;

describe("the name of a verify run", () => {
  const { pid: endedPid } = spawnSync("true");

  it("is unique, and valid as a service, a Job and a label value", () => {
    const name = createRunName(now, 2 ** 32 - 1);

    match(`${name}-2`, /^[a-z][a-z\d-]{0,61}\d$/);
    ok(new Set([1, 2, 3].map(() => createRunName(now))).size > 1);
  });

  it("is orphaned once it expires, even if its process ID is in use", () => {
    equal(isOrphanedRun(createRunName(now), now + runLifetimeSeconds * 1000), false);
    equal(isOrphanedRun(createRunName(now), afterExpiry), true);
  });

  it("is orphaned at once if its process on this host has ended", () => {
    equal(isOrphanedRun(createRunName(now, endedPid), now), true);
  });

  it("is not orphaned by the process IDs of another host", () => {
    const local = createRunName(now, endedPid);
    const remote = local.replace(/-[0-9a-f]{8}-/, "-00000000-");

    notEqual(remote, local);
    equal(isOrphanedRun(remote, now), false);
    equal(isOrphanedRun(remote, afterExpiry), true);
  });

  it("is never confused with a name that a user chose", () => {
    for (const name of ["", "consul-verify", "consul-verify-orders", `my-${createRunName(now)}`]) {
      equal(isOrphanedRun(name, afterExpiry), false, name);
    }
  });
});
