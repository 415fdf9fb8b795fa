import { deepEqual } from "assert/strict";
import { mkdtempSync, rmSync, utimesSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { setImmediate as nextTick } from "timers/promises";
import { acquireLock } from "../../../../cli/tools/lock";

describe("the build lock", () => {
  let directory: string;
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), "consul-lock-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  it("excludes other callers in the same process, even after the process was suspended", async () => {
    const file = join(directory, "lock");
    const events: string[] = [];
    const unlock = await acquireLock(file, () => undefined);
    // Simulates missed heartbeats.
    const anHourAgo = new Date(Date.now() - 3_600_000);
    utimesSync(file, anHourAgo, anHourAgo);

    let onWait: () => void = () => undefined;
    const waiting = new Promise<void>((resolve) => (onWait = resolve));
    const second = acquireLock(file, onWait).then((unlockSecond) => {
      events.push("second acquired");
      return unlockSecond;
    });
    await Promise.race([waiting, second]);
    await nextTick();
    events.push("first released");
    await unlock();
    const releaseSecond = await second;
    await releaseSecond();

    deepEqual(events, ["first released", "second acquired"]);
  });
});
