import { deepEqual, equal, ok } from "assert/strict";
import { spawnSync, SpawnSyncReturns } from "child_process";
import { createHash } from "crypto";
import { existsSync } from "fs";
import { decompressUserData, renderBoothookBody } from "../../../../lib/instance/boothook";
import { secretFile } from "../../../../lib/consul/node";
import { withFakeCommands } from "../../../support/fakes/commands";

describe("a boothook in the dense encoding", () => {
  const content = `${createHash("shake256", { outputLength: 300 }).digest("hex")} 杭州\n`.repeat(60);
  let boothook: string;

  before(() => (boothook = renderBoothookBody([secretFile("/etc/example", "0600", content)], [], []).join("\n")));

  /** Runs the boothook, but prints the decoded script instead of running it. */
  function unpack(shell: string, text: string, commands: Record<string, string> = {}): SpawnSyncReturns<string> {
    const input = text.replace(/^eval "\$script"$/m, () => 'printf %s "$script"');
    ok(input !== text, "the boothook is not in the dense encoding");
    return withFakeCommands(commands, ({ environment }) =>
      spawnSync(shell, [], { input, env: environment, encoding: "utf8" }),
    );
  }

  for (const shell of ["sh", "bash"]) {
    it(`is decoded by ${shell} to the script that is displayed`, () => {
      const { stdout } = unpack(shell, boothook);

      ok(stdout.includes(content));
      equal(
        stdout,
        decompressUserData(boothook)
          .replace(/^#.*\n/, "")
          .trimEnd(),
      );
    });
  }

  it("uses the distribution's Python if the one on PATH has no lzma module", function () {
    if (!existsSync("/usr/bin/python3")) this.skip();
    ok(unpack("sh", boothook, { python3: "#!/bin/sh\nexit 1\n" }).stdout.includes(content));
  });

  it("runs nothing if the archive is cut short", () => {
    const { status, stdout } = unpack("sh", boothook.replace(/.{22}\nEND_OF_PACK/, "\nEND_OF_PACK"));
    deepEqual({ status, stdout }, { status: 1, stdout: "" });
  });
});
