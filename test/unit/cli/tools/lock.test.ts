import { equal, rejects } from "assert/strict";
import { EventEmitter, once } from "events";
import { readFileSync, utimesSync, writeFileSync } from "fs";
import { writeFile } from "fs/promises";
import { join } from "path";
import { createOnce } from "../../../../cli/tools/lock";
import { useTempDirPerTest } from "../../../support/runner/temp-dir";

describe("createOnce", () => {
  const events = new EventEmitter();
  const directory = useTempDirPerTest();
  const lockFile = join(directory, "lock");
  const path = join(directory, "tool");

  const create = (work: () => Promise<void>) => createOnce(path, { lockFile, onWait: () => events.emit("wait") }, work);

  it("excludes other callers in the same process, even after the process was suspended", async () => {
    let second = Promise.resolve();

    await create(async () => {
      // Simulates missed heartbeats.
      const anHourAgo = new Date(Date.now() - 3_600_000);
      utimesSync(lockFile, anHourAgo, anHourAgo);

      second = create(() => writeFile(path, "second", { flag: "a" }));
      await Promise.race([once(events, "wait"), second]);
      await writeFile(path, "first", { flag: "a" });
    });
    await second;

    equal(readFileSync(path, "utf8"), "first");
  });

  it("stops waiting when the path appears, although the lock is still held", async () => {
    writeFileSync(lockFile, `${process.pid}\n`);
    // A heartbeat. The file system does not follow a simulated clock.
    utimesSync(lockFile, new Date(), new Date());
    const waiting = create(() => writeFile(path, "waiter"));
    await once(events, "wait");

    writeFileSync(path, "holder");
    await waiting;

    equal(readFileSync(path, "utf8"), "holder");
    equal(readFileSync(lockFile, "utf8"), `${process.pid}\n`);
  });

  it("releases the lock after a failure", async () => {
    await rejects(
      create(() => Promise.reject(new Error("no compiler"))),
      /no compiler/,
    );
    await create(() => writeFile(path, "retried"));

    equal(readFileSync(path, "utf8"), "retried");
  });
});
