import { Command } from "@commander-js/extra-typings";
import { spawnSync } from "child_process";
import { defineCommand } from "../cli/framework/command";
import { programDir } from "../cli/project/paths";
import { listTrackedFiles } from "../test/support/project/project-files";
import { installMissingTools } from "../test/support/system/rootfs";

const description = `Run Pyflakes and mypy on the Python scripts that servers run. They are installed with apt-get if \
this runs as root.`;

export const command = defineCommand(
  () => new Command("check:python").description(description),

  async () => {
    const missing = await installMissingTools({ pyflakes3: "pyflakes3", mypy: "mypy" });
    if (missing !== undefined) throw new Error(`cannot check the Python scripts without ${missing}`);

    const scripts = listTrackedFiles().filter((path) => /^lib\/.*\.py$/.test(path));
    const run = (tool: string, ...flags: string[]): number =>
      spawnSync(tool, [...flags, ...scripts], { cwd: programDir, stdio: "inherit" }).status ?? 1;

    return Math.max(run("pyflakes3"), run("mypy", "--disallow-untyped-defs", "--cache-dir=.cache/mypy"));
  },
);
