import { deepEqual } from "assert/strict";
import { mkdtempSync, rmSync, utimesSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { setImmediate as turn } from "timers/promises";
import { acquireLock } from "../../../../cli/tools/lock";

describe("the lock for builds", () => {
  let directory: string;
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), "consul-lock-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  it("is held by one caller of a process at a time, even where the process has stood still for long", async () => {
    const file = join(directory, "lock");
    const events: string[] = [];
    const unlock = await acquireLock(file, () => undefined);
    // The holder's timer would have renewed the file's time.
    const long = new Date(Date.now() - 3_600_000);
    utimesSync(file, long, long);
    let waits: () => void = () => undefined;
    const waiting = new Promise<void>((resolve) => (waits = resolve));
    const second = acquireLock(file, waits).then((unlockSecond) => {
      events.push("the second has the lock");
      return unlockSecond;
    });
    await Promise.race([waiting, second]);
    await turn();
    events.push("the first gives the lock back");
    await unlock();
    await (
      await second
    )();
    deepEqual(events, ["the first gives the lock back", "the second has the lock"]);
  });
});
