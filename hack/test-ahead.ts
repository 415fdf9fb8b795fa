import { Command } from "@commander-js/extra-typings";
import { spawnSync } from "child_process";
import { defineCommand } from "../cli/framework/command";
import { programDir } from "../cli/project/paths";
import { installMissingTools } from "../test/support/system/rootfs";

/** Fourteen months: one yearly renewal, plus time to fix a test before it really fails. */
const clockOffset = "+425d";

const description = `Run the unit and program suites with the clock 14 months ahead, to find tests that depend on the \
date. Needs faketime, which is installed with apt-get if this runs as root.`;

function passesAhead(script: string): boolean {
  console.log(`== ${script}, 14 months ahead`);

  // Node's timers use the monotonic clock: docs/contributing/assumptions/pipelines.md#simulated-clock.
  const args = ["--exclude-monotonic", "-f", clockOffset, "npm", "--silent", "run", script];
  return spawnSync("faketime", args, { cwd: programDir, stdio: "inherit" }).status === 0;
}

export const command = defineCommand(
  () => new Command("test:ahead").description(description),

  async () => {
    const missing = await installMissingTools({ faketime: "faketime" });
    if (missing !== undefined) throw new Error(`cannot move the clock without ${missing}`);

    const results = ["test:unit", "test:program"].map(passesAhead);
    return results.every(Boolean) ? 0 : 1;
  },
);
