import { Command } from "@commander-js/extra-typings";
import { equal, ok } from "assert/strict";
import { tmpdir } from "os";
import { defineCommand } from "../../../../cli/framework/command";
import { runCommand } from "../../../support/cli/run-command";

describe("a command that fails", () => {
  it("says where it writes if a disk is full", async () => {
    const command = defineCommand(
      () => new Command("fill"),
      () => Promise.reject(new Error("cannot copy the snapshot: ENOSPC: no space left on device, write")),
    );
    let output = "";
    const collect = (text: string) => (output += text);

    equal(await runCommand(command, [], collect, collect), 1);
    ok(output.includes(`Temporary files go to ${tmpdir()}: set TMPDIR`), output);
  });
});
