import { deepEqual } from "assert/strict";
import { chmodSync } from "fs";
import { delimiter, join } from "path";
import { describeThisProcess, hasExited } from "../../../../../lib/consul/lock/holder";
import { findOnPath } from "../../../../../lib/util/executable";
import { writeFiles } from "../../../../support/project/files";
import { useTempDir } from "../../../../support/runner/temp-dir";
import { skipFor } from "../../../../support/runner/tools";

describe("a lock holder outside Linux", () => {
  const directory = useTempDir();
  const { platform } = process;
  const { PATH = "", TZ } = process.env;

  before(function () {
    if (findOnPath("ps") === undefined) skipFor(this, "ps is not on PATH");

    writeFiles(directory, { sysctl: "#!/bin/sh\necho boot-session\n" });
    chmodSync(join(directory, "sysctl"), 0o755);
    process.env.PATH = directory + delimiter + PATH;
    Object.defineProperty(process, "platform", { value: "darwin" });
  });

  after(() => {
    Object.defineProperty(process, "platform", { value: platform });
    process.env.PATH = PATH;
    if (TZ === undefined) delete process.env.TZ;
    else process.env.TZ = TZ;
  });

  it("is running for a command in another time zone, unless its PID was reused", () => {
    process.env.TZ = "CST-8";
    const holder = describeThisProcess("rotate gossip");
    process.env.TZ = "EST5";
    const self = describeThisProcess("server restart");
    const earlierProcess = { ...holder, process: "Thu Jan  1 00:00:00 2026" };

    deepEqual(
      { holder: hasExited(holder, self), earlierProcess: hasExited(earlierProcess, self) },
      { holder: false, earlierProcess: true },
    );
  });
});
