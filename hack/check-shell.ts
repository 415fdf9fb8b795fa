import { Command } from "@commander-js/extra-typings";
import { spawnSync } from "child_process";
import { defineCommand } from "../cli/framework/command";
import { programDir } from "../cli/project/paths";
import { listTrackedFiles, readProjectFile } from "../test/support/project/project-files";
import { installMissingTools } from "../test/support/system/rootfs";

const description = "Run ShellCheck on every shell script. It is installed with apt-get if this runs as root.";

function isShellScript(path: string): boolean {
  return path.endsWith(".sh") || (path.startsWith(".ci/") && readProjectFile(path).startsWith("#!/usr/bin/env bash"));
}

export const command = defineCommand(
  () => new Command("check:shell").description(description),

  async () => {
    const missing = await installMissingTools({ shellcheck: "shellcheck" });
    if (missing !== undefined) throw new Error(`cannot check the shell scripts without ${missing}`);

    const scripts = listTrackedFiles().filter(isShellScript);
    return spawnSync("shellcheck", scripts, { cwd: programDir, stdio: "inherit" }).status ?? 1;
  },
);
