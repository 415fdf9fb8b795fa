import { Command } from "@commander-js/extra-typings";
import { equal, ok } from "assert/strict";
import { tmpdir } from "os";
import { defineCommand } from "../../../../cli/framework/command";
import { runCommand } from "../../../support/cli/run-command";

describe("a command that fails", () => {
  it("escapes the terminal's control characters in its error", async () => {
    const command = defineCommand(
      () => new Command("read"),
      () => Promise.reject(new Error("cannot read a\u001b[2K\rb\nFix this")),
    );
    let output = "";
    const collect = (text: string) => (output += text);

    await runCommand(command, [], collect, collect);

    equal(output, "read: cannot read a\\u001b[2K\\u000db\nFix this\n");
  });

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
